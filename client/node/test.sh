#!/usr/bin/env bash
# Tests the result of `npm pack` outside the checkout, and the example orders-express, with three nodes that require TLS and a user.
# Only what it installs remains, in the user's cache folder.
#
# Usage: client/node/test.sh [NAME...]     NAME: runs only tests/NAME.test.mjs
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../deploy/local/cluster.sh
source "$here/../../deploy/local/cluster.sh"
# shellcheck source=SCRIPTDIR/../../node/interop/secure.sh
source "$here/../../node/interop/secure.sh"
# shellcheck source=SCRIPTDIR/tools.sh
source "$here/tools.sh"

names=("$@")
(($# > 0)) || mapfile -t names < <(basename --suffix=.test.mjs "$here"/tests/*.test.mjs)
for name in "${names[@]}"; do
  [[ -f $here/tests/$name.test.mjs ]] || cluster_fail "usage: client/node/test.sh [NAME...]; there is no tests/$name.test.mjs" || exit 2
done

cluster_begin

mkdir "$work"/{user,orders-express}
cp "$here"/tests/* "$work/user"
cp -r "$here"/../examples/orders-express/{src,*.json} "$work/orders-express"
# After one build, both installations mostly wait for the registry.
build_node_package "$work/user"
install_node_package "$work/orders-express" &
install_node_package "$work/user"
wait $!

# shellcheck disable=SC2119 # no further packages
cluster_build
secure_begin "$work/certs"
export MILLSTREAM_TLS_CLIENT_AUTH=required
CLUSTER_DIR=$CLUSTER_DIR PROGRAMS=$(cluster_binary '') cluster_run timeout --kill-after=5 400 env --chdir="$work/user" \
  node --test --test-concurrency=1 --test-timeout=180000 --test-reporter=spec "${names[@]/%/.test.mjs}"
