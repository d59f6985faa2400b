#!/usr/bin/env bash
# Tests the result of `npm pack` outside the checkout, and the example orders-express, with three nodes that require TLS and a user.
# Only what it installs remains, in the user's cache folder.
#
# Usage: client/node/test.sh [NAME...]     NAME: runs only tests/NAME.test.mjs
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../deploy/local/cluster.sh
source "$here/../../deploy/local/cluster.sh"
# shellcheck source=SCRIPTDIR/../interop/secure.sh
source "$here/../interop/secure.sh"
# shellcheck source=SCRIPTDIR/tools.sh
source "$here/tools.sh"

names=("$@")
(($# > 0)) || mapfile -t names < <(basename --suffix=.test.mjs "$here"/tests/*.test.mjs)
for name in "${names[@]}"; do
  [[ -f $here/tests/$name.test.mjs ]] || cluster_fail "usage: client/node/test.sh [NAME...]; there is no tests/$name.test.mjs" || exit 2
done

work=$(mktemp -d)
CLUSTER_DIR=$work/cluster
tests_pid=
# shellcheck disable=SC2317,SC2329 # called by the trap
clean_up() {
  local status=$?
  trap - EXIT
  trap '' INT TERM
  # `timeout` leads a process group, which contains the programs of the tests.
  [[ -z $tests_pid ]] || kill -KILL -- "-$tests_pid" 2>/dev/null || true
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
cluster_pick_base_port 23420
secure_begin "$work/certs"
export MILLSTREAM_TLS_CLIENT_AUTH=required
cluster_start
cluster_wait_agreed 60

files=("${names[@]/%/.test.mjs}")
MILLSTREAM_ENDPOINTS=$(cluster_endpoints) PROGRAMS=$(cluster_binary '') CLUSTER_DIR=$CLUSTER_DIR \
  timeout --kill-after=5 400 env --chdir="$work/user" node --test --test-concurrency=1 --test-timeout=180000 --test-reporter=spec \
  "${files[@]}" </dev/null &
tests_pid=$!
while kill -0 "$tests_pid" 2>/dev/null; do
  cluster_tend >/dev/null 2>&1
  cluster_pause 0.05
done
wait "$tests_pid"
