#!/usr/bin/env bash
# Tests the archive with real nodes and a real S3 server; see usage below.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../../deploy/local/cluster.sh
source "$here/../../../deploy/local/cluster.sh"
# shellcheck source=SCRIPTDIR/../frameworks/install.sh
source "$here/../frameworks/install.sh"
# shellcheck source=SCRIPTDIR/install.sh
source "$here/install.sh"

usage() {
  cat <<'TEXT'
Usage: node/interop/archive/run.sh [-k TEXT]

Runs nodes with an archive in SeaweedFS on loopback, and kills that server and the nodes under load. The drills follow the
procedures of the manual while an application runs.

  -k TEXT  runs only the tests whose names contain this text

Needs Python 3.11, cargo, and micromamba, which downloads SeaweedFS into the user's cache folder. redis-py and BullMQ are
installed there too, and node if the machine has none from version 20 on.
MILLSTREAM_NO_BUILD=1: the release binaries are there already. MILLSTREAM_NODE and MILLSTREAM_CLI: other programs than those.
TEXT
}

if [[ ${1:-} == -h || ${1:-} == --help ]]; then
  usage
  exit 0
fi

install_seaweedfs
# shellcheck disable=SC2119 # nothing else to build
[[ -n ${MILLSTREAM_NODE:-} && -n ${MILLSTREAM_CLI:-} ]] || cluster_build
export MILLSTREAM_NODE=${MILLSTREAM_NODE:-$(cluster_binary millstream-node)} MILLSTREAM_CLI=${MILLSTREAM_CLI:-$(cluster_binary millstream)}
export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=$here/../common

python_install "$here/requirements.txt"
python=$python_folder/bin/python

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
install_node_packages bullmq
BULLMQ_FOLDER=$work/bullmq "$python" -u -m unittest discover --verbose --start-directory "$here" "$@"
