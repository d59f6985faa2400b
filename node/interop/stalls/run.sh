#!/usr/bin/env bash
# Sends each command with its costliest arguments to real nodes, and measures the wait of other clients; `run.sh --help` has the options.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../../deploy/local/cluster.sh
source "$here/../../../deploy/local/cluster.sh"
# shellcheck source=SCRIPTDIR/../redis/install.sh
source "$here/../redis/install.sh"

if [[ ${MILLSTREAM_NO_BUILD:-} != 1 ]]; then
  CLUSTER_PROFILE=release
  (cd "$CLUSTER_ROOT" && cargo build-sim --bin millstream-node)
fi
python_install "$here/../teams/requirements.txt"
MILLSTREAM_NODE=$(cluster_binary millstream-node) PYTHONPATH=$here/../common:$CLUSTER_ROOT/client/python/src \
  exec "$python_folder/bin/python" -B -u "$here/stalls.py" "$@"
