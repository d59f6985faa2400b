#!/usr/bin/env bash
# One of three teams makes mistakes on real nodes; `run.sh --help` has the options.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../../deploy/local/cluster.sh
source "$here/../../../deploy/local/cluster.sh"
# shellcheck source=SCRIPTDIR/../redis/install.sh
source "$here/../redis/install.sh"

if [[ ${MILLSTREAM_NO_BUILD:-} != 1 ]]; then
  CLUSTER_PROFILE=release
  (cd "$CLUSTER_ROOT" && cargo build-sim --bin millstream-node --bin millstream)
fi
python_install "$here/requirements.txt"
MILLSTREAM_NODE=$(cluster_binary millstream-node) MILLSTREAM_CLI=$(cluster_binary millstream) \
  PYTHONPATH=$here/../common:$here/../disks:$CLUSTER_ROOT/client/python/src \
  exec "$python_folder/bin/python" -B -u "$here/teams.py" "$@"
