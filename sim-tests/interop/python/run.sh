#!/usr/bin/env bash
# Tests Millstream from Python: starts three nodes and runs interop.py against them, with stubs generated from proto/ by
# the usual tools. With --secure, they use TLS and a user, and a program in Node.js runs, too. Only what it installs
# remains, in the user's cache folder.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../../deploy/local/cluster.sh
source "$here/../../../deploy/local/cluster.sh"
# shellcheck source=SCRIPTDIR/../secure.sh
source "$here/../secure.sh"

secure=false
case ${1:-} in
  --secure) secure=true ;;
  ?*) cluster_fail "unknown argument $1" || exit 2 ;;
esac

cluster_begin

# The name contains the versions, so that changed requirements use a new environment. The file `complete` marks a
# finished installation.
cache=${XDG_CACHE_HOME:-$HOME/.cache}/millstream
venv=$cache/python-$(cat "$here/requirements.txt" <(python3 --version) | cksum | cut -d ' ' -f 1)
if [[ ! -f $venv/complete ]]; then
  cluster_say "installing $(tr '\n' ' ' <"$here/requirements.txt")"
  rm -rf "$venv"
  python3 -m venv "$venv"
  "$venv/bin/pip" install --quiet --disable-pip-version-check --requirement "$here/requirements.txt"
  touch "$venv/complete"
fi

cluster_build
mkdir "$work/stubs"
(cd "$CLUSTER_ROOT/proto" && "$venv/bin/python" -m grpc_tools.protoc --proto_path=. --python_out="$work/stubs" \
  --grpc_python_out="$work/stubs" millstream/v1/*.proto millstream/admin/v1/*.proto)

if $secure; then secure_begin "$work/certs"; fi
cluster_start
PYTHONPATH=$work/stubs PYTHONDONTWRITEBYTECODE=1 timeout --kill-after=5 90 "$venv/bin/python" -u "$here/interop.py" \
  --endpoints "$MILLSTREAM_ENDPOINTS" --cluster-dir "$CLUSTER_DIR" </dev/null &
wait $!
if $secure; then
  packages=$cache/grpc-node-$(cat "$here/../node/package-lock.json" <(node --version) | cksum | cut -d ' ' -f 1)
  if [[ ! -f $packages/complete ]]; then
    rm -rf "$packages"
    mkdir -p "$packages"
    cp "$here/../node"/package*.json "$packages"
    (cd "$packages" && npm ci --silent --no-audit --no-fund)
    touch "$packages/complete"
  fi
  # Node looks for packages beside the file.
  cp "$here/../node/interop.mjs" "$packages"
  timeout 30 node "$packages/interop.mjs" "$(cluster_address grpc 1)" "$CLUSTER_ROOT/proto"
fi
