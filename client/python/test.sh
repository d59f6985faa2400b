#!/usr/bin/env bash
# Tests the wheel of the Python package, and client/examples/orders-fastapi, with three nodes. Only what it installs remains,
# in the user's cache folder.
#
# Usage: client/python/test.sh [--oldest] [ARGUMENT...]
#   --oldest   use the oldest supported versions of the dependencies
#   ARGUMENT   for unittest, such as: -k frozen
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../deploy/local/cluster.sh
source "$here/../../deploy/local/cluster.sh"
# shellcheck source=SCRIPTDIR/tools.sh
source "$here/tools.sh"

requirements=requirements.txt
if [[ ${1:-} == --oldest ]]; then
  requirements='requirements-oldest.txt'
  shift
fi

work=$(mktemp -d)
CLUSTER_DIR=$work/cluster
tests_pid=
# shellcheck disable=SC2317,SC2329 # called by the trap
clean_up() {
  local status=$?
  trap - EXIT
  trap '' INT TERM
  [[ -z $tests_pid ]] || kill "$tests_pid" 2>/dev/null || true
  # An interrupted test may have left a node frozen.
  kill -CONT "${CLUSTER_PIDS[@]}" 2>/dev/null || true
  cluster_stop || status=1
  if ((status != 0)); then tail -n 10 "$CLUSTER_DIR"/*.log >&2 2>/dev/null || true; fi
  rm -rf "$work"
  exit "$status"
}
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

mkdir "$work/stubs"
generate_python_stubs "$work/stubs"
for folder in v1 admin; do
  diff --recursive --brief --exclude=__pycache__ "$work/stubs/millstream/$folder" "$here/src/millstream/$folder" ||
    cluster_fail "the generated modules are out of date: run client/python/generate.sh"
done

build_python_wheel "$work"
use_python "$requirements" ../examples/orders-fastapi/requirements.txt
"$python" -m zipfile --extract "$work"/*.whl "$work/package"

# shellcheck disable=SC2119 # no further packages
cluster_build
cluster_pick_base_port 26420
cluster_start
cluster_wait_agreed 60

MILLSTREAM_ENDPOINTS=$(cluster_endpoints) PROGRAMS=$(cluster_binary '') CLUSTER_DIR=$CLUSTER_DIR PYTHONPATH=$work/package \
  PYTHONDONTWRITEBYTECODE=1 timeout --kill-after=5 480 "$python" -m unittest discover --verbose --start-directory "$here/tests" \
  "$@" </dev/null &
tests_pid=$!
while kill -0 "$tests_pid" 2>/dev/null; do
  cluster_tend >/dev/null 2>&1
  cluster_pause 0.05
done
status=0
wait "$tests_pid" || status=$?
tests_pid=
exit "$status"
