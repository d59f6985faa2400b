#!/usr/bin/env bash
# Installs the libraries for Python and Node.js from a git URL, and so from the last commit. It then tests orders-fastapi and
# orders-express of client/examples over HTTP, in headless Chromium, and in a chaos run. It installs Debian's chromium if that is missing.
#
# Usage: node/interop/services/run.sh [ARGUMENT...]     ARGUMENT: for unittest, such as: -k Express
set -euo pipefail

suite=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
here=$suite/../redis
# shellcheck source=SCRIPTDIR/../redis/install.sh
source "$here/install.sh"
# shellcheck source=SCRIPTDIR/../redis/differential/servers.sh
source "$here/differential/servers.sh"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
SERVERS_DIR=$work
examples=$CLUSTER_ROOT/client/examples
commit=$(git -C "$CLUSTER_ROOT" rev-parse HEAD)

servers_install chromium chromium || cluster_fail "install chromium"
require_node
node_copy "$suite/browser" "$work/browser"

cp -r "$examples/orders-fastapi" "$work/fastapi"
cat "$work/fastapi/requirements.txt" "$CLUSTER_ROOT/client/python/requirements.txt" >"$work/requirements.txt"
python_install "$work/requirements.txt"
"$python_folder/bin/pip" install --quiet --disable-pip-version-check --no-deps --target "$work/package" \
  "git+file://$CLUSTER_ROOT@$commit#subdirectory=client/python"

mkdir "$work/express"
cp -r "$examples"/orders-express/{src,*.json,index.html} "$work/express"
(cd "$work/express" && npm install --no-save --loglevel error --no-audit --no-fund "git+file://$CLUSTER_ROOT#$commit::path:client/node" &&
  npm run --silent build)

# shellcheck disable=SC2119 # nothing else to build
cluster_build
SERVICES_WORK=$work MILLSTREAM_NODE=$(cluster_binary millstream-node) PYTHONDONTWRITEBYTECODE=1 PATH=$(cluster_binary ''):$PATH \
  PYTHONPATH=$suite:$suite/../common:$work/package \
  timeout --kill-after=5 900 "$python_folder/bin/python" -m unittest --verbose test_services "$@"
