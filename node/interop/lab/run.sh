#!/usr/bin/env bash
# Tests `millstream dev` from the outside; see usage below.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../../deploy/local/cluster.sh
source "$here/../../../deploy/local/cluster.sh"
# shellcheck source=SCRIPTDIR/environment.sh
source "$here/environment.sh"

if [[ ${1:-} == -h || ${1:-} == --help ]]; then
  cat <<'TEXT'
Usage: node/interop/lab/run.sh [--planted-bugs | --mistakes] [-k TEXT]

Tests the clusters, faults and chaos runs of docs/guide/chaos.md on loopback.

  --planted-bugs  instead shows that each check of `dev chaos` fails with a planted bug
  --mistakes      instead counts how often it finds the mistakes of the example, shops/ and applications/; about two hours on two cores
  -k TEXT         runs only the tests whose names contain this text

Needs Linux, Python 3.11 and cargo. Installs redis-py into the user's cache folder, and builds a node with planted bugs.
MILLSTREAM_NO_BUILD=1: the programs of `cargo build-sim --bin millstream-node --bin millstream` are there already.
The tests without planted bugs then use the programs of CLUSTER_PROFILE.
TEXT
  exit 0
fi

pattern='test_*.py'
if [[ ${1:-} == --planted-bugs ]]; then
  pattern=planted_bugs.py
  shift
elif [[ ${1:-} == --mistakes ]]; then
  pattern=mistakes.py
  lab_requirements=$here/shops/requirements.txt
  shift
fi
if [[ ${MILLSTREAM_NO_BUILD:-} != 1 ]]; then
  CLUSTER_PROFILE=release
  (cd "$CLUSTER_ROOT" && cargo build-sim --bin millstream-node --bin millstream)
fi
# Only the node beside this program has planted bugs.
SIMULATOR_CLI=$(CLUSTER_PROFILE=release cluster_binary millstream)
export SIMULATOR_CLI
lab_python -m unittest discover --verbose --start-directory "$here" --pattern "$pattern" "$@"
