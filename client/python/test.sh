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

cluster_begin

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
CLUSTER_DIR=$CLUSTER_DIR PROGRAMS=$(cluster_binary '') PYTHONPATH=$work/package PYTHONDONTWRITEBYTECODE=1 \
  cluster_run timeout --kill-after=5 480 "$python" -m unittest discover --verbose --start-directory "$here/tests" "$@"
