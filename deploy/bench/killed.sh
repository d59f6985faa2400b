#!/usr/bin/env bash
# Kills one of two workers and replaces it at once: with the library for Node.js on three nodes, and with BullMQ on one Redis with
# `appendfsync always`. Each worker has 50 handlers, and a job waits for 1 s. Prints the jobs that finish in each second around the kill,
# and the time until the jobs of the killed worker are done. The data is in TMPDIR, by default /var/tmp.
#
# Usage: deploy/bench/killed.sh [SECONDS]     the lease, and BullMQ's lockDuration and stalledInterval [default: 10]
set -euo pipefail
export LC_ALL=C

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"
# shellcheck source=SCRIPTDIR/values.sh
source "$here/values.sh"
# shellcheck source=SCRIPTDIR/../../client/node/tools.sh
source "$here/../../client/node/tools.sh"

seconds=${1:-10}
[[ $# -le 1 && $seconds =~ ^([5-9]|[1-9][0-9])$ ]] || servers_fail "usage: deploy/bench/killed.sh [SECONDS], from 5 to 99" || exit 2

create_servers_dir "${TMPDIR:-/var/tmp}"
install_bullmq
install_node_package "$SERVERS_DIR/library"
# Node.js looks for a package beside the program that imports it.
cp "$here/killed.mjs" "$SERVERS_DIR/library"
ln -s "$(dirname "${bullmq[1]}")/node_modules" "$SERVERS_DIR/node_modules"
servers_start_redis redis "${durable[@]}"
redis_address=$SERVERS_HOST:$SERVERS_PORT
servers_start_nodes three 3
endpoints=$(cluster_join "${SERVERS_CLIENT_PORTS[@]/#/$SERVERS_HOST:}")

timeout --kill-after=5 $((10 * seconds + 120)) node "$SERVERS_DIR/library/killed.mjs" compare "$seconds" "$redis_address" "$endpoints"
