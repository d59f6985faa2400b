#!/usr/bin/env bash
# Fills the disks of real nodes; `run.sh --help` has the options.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../../deploy/local/cluster.sh
source "$here/../../../deploy/local/cluster.sh"
# shellcheck source=SCRIPTDIR/../lab/environment.sh
source "$here/../lab/environment.sh"

if [[ ${MILLSTREAM_NO_BUILD:-} != 1 ]]; then
  CLUSTER_PROFILE=release
  (cd "$CLUSTER_ROOT" && cargo build-sim --bin millstream-node --bin millstream)
fi
MILLSTREAM_NODE=${MILLSTREAM_NODE:-$(cluster_binary millstream-node)}
export MILLSTREAM_NODE
lab_python "$here/full_disk.py" "$@"
