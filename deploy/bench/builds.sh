# shellcheck shell=bash disable=SC2034,SC2153
# The builds that queue.sh and libraries.sh compare: `this`, and optionally `other`. Each has a checkout with the libraries, and a node.

declare -A checkouts=([this]=$CLUSTER_ROOT) build_nodes=()
builds=(this)

# Adds the other build, with the checkout $1 and the node $2, unless both are empty.
choose_builds() {
  [[ -n $1$2 ]] || return 0
  [[ -d $1/client && -f $2 && -x $2 ]] || servers_fail "another build needs a checkout in --other-checkout, and a program in --other-node" ||
    return
  builds+=(other) checkouts[other]=$(realpath "$1") build_nodes[other]=$(realpath "$2")
}

# Installs the library for Node.js of the build $1 in $SERVERS_DIR/.$1, with the packages of package.json. Node.js looks for a package
# beside the program that imports it, so the programs must be copied there.
install_node_library() (
  # shellcheck source=SCRIPTDIR/../../client/node/tools.sh
  source "${checkouts[$1]}/client/node/tools.sh"
  mkdir -p "$SERVERS_DIR/.$1"
  cp "$CLUSTER_ROOT/deploy/bench/package.json" "$SERVERS_DIR/.$1"
  install_node_package "$SERVERS_DIR/.$1"
)

# Starts three nodes of the build $1. Sets `endpoints` to their addresses for our libraries, `leader` to the index of the leader, `address`
# to its address for Redis clients, and `pids` to the processes, beginning with the leader.
start_build() {
  SERVERS_NODE=${build_nodes[$1]:-$SERVERS_NODE} servers_start_nodes "$1" 3
  leader=$(leader_index)
  endpoints=$(cluster_join "${SERVERS_CLIENT_PORTS[@]/#/$SERVERS_HOST:}") address=$SERVERS_HOST:${SERVERS_RESP_PORTS[leader]}
  pids=("${SERVERS_NODE_PIDS[@]:leader}" "${SERVERS_NODE_PIDS[@]:0:leader}")
}
