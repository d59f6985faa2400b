#!/usr/bin/env bash
# Tests the API over HTTP on real nodes: against gRPC, with a generated Connect client, curl, nginx and headless Chromium, and under
# faults. It installs its tools into the user's cache folder, and Debian's chromium if that is missing. Needs Debian 12, curl and jq.
# Builds Millstream unless MILLSTREAM_NO_BUILD=1.
#
# Usage: node/interop/http/run.sh [--quick] [ARGUMENT...]
#
#   --quick    only the comparison with gRPC, the Connect client and the worker in shell
#   ARGUMENT   for unittest, such as: -k webhooks
set -euo pipefail

suite=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../redis/install.sh
source "$suite/../redis/install.sh"
# shellcheck source=SCRIPTDIR/../redis/differential/servers.sh
source "$suite/../redis/differential/servers.sh"
# shellcheck source=SCRIPTDIR/../languages/install.sh
source "$suite/../languages/install.sh"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
SERVERS_DIR=$work

tests=(test_calls test_clients)
if [[ ${1:-} == --quick ]]; then
  shift
else
  tests+=(test_browser test_webhooks test_connections)
  servers_install chromium chromium || cluster_fail "install chromium"
  install_proxies
fi
cat "$suite/../lab/requirements.txt" "$CLUSTER_ROOT/client/python/requirements.txt" >"$work/requirements.txt"
python_install "$work/requirements.txt"
require_node
node_copy "$suite/node" "$work/node"
for protos in proto client/node/proto; do
  (cd "$work/node" && PATH=$PWD/node_modules/.bin:$PATH buf generate "$CLUSTER_ROOT/$protos")
done
# shellcheck disable=SC2119 # nothing else to build
cluster_build

NODE_PROGRAMS=$work/node MILLSTREAM_CLI=$(cluster_binary millstream) PYTHONDONTWRITEBYTECODE=1 \
  PYTHONPATH=$suite:$suite/../lab:$suite/../common:$CLUSTER_ROOT/client/python/src \
  timeout --kill-after=5 900 "$python_folder/bin/python" -m unittest --verbose "${tests[@]}" "$@"
