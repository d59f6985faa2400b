#!/usr/bin/env bash
# Runs three nodes with TLS, users and consoles until standard input ends. Prints their ports and the administrator's password as
# one line of JSON. deploy/local/cluster.sh describes the files in DIR that kill and start a node.
#
# Usage: nodes.sh DIR
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../../deploy/local/cluster.sh
source "$here/../../../deploy/local/cluster.sh"
# shellcheck source=SCRIPTDIR/../secure.sh
source "$here/../secure.sh"

CLUSTER_DIR=$1
CLUSTER_CONSOLE=true
CLUSTER_NODE_PROGRAM=${MILLSTREAM_NODE:-}
trap cluster_stop EXIT

secure_begin "$CLUSTER_DIR" --days 90
cluster_pick_base_port "${FIRST_PORT:-27100}"
if conflict=$(cluster_port_conflict console "${CLUSTER_NODES[@]}"); then cluster_fail "$conflict; set FIRST_PORT"; fi
export MILLSTREAM_ARCHIVE=$CLUSTER_DIR/archive
cluster_start
nodes=()
for node in "${CLUSTER_NODES[@]}"; do
  nodes+=("\"$node\":{\"resp\":$(cluster_redis_port "$node"),\"console\":$(cluster_console_port "$node")}")
done
printf '{"password":"%s","nodes":{%s}}\n' "$MILLSTREAM_PASSWORD" "$(cluster_join "${nodes[@]}")"

# A status above 128 means that the time has passed, and any other failure that the input has ended.
while read -r -t 0.1 _ || (($? > 128)); do cluster_tend >/dev/null; done
