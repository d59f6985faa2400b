# shellcheck shell=bash disable=SC2153
# Starts the nodes of a benchmark. Sourced by common.sh.

# Starts a cluster named $1 of $2 nodes. Sets SERVERS_CLIENT_PORTS and SERVERS_RESP_PORTS to the ports of their gRPC and
# RESP servers, and SERVERS_NODE_PIDS to their processes, in order.
#
# It does not use `millstream dev`, because the benchmarks also run earlier versions, which lack flags that it passes.
servers_start_nodes() {
  servers_build
  # SERVERS_NEXT is local, so that a cluster that is started again gets the same ports.
  local folder=$SERVERS_DIR/$1 SERVERS_NEXT=$SERVERS_NEXT SERVERS_PORT i members=() flags
  SERVERS_CLIENT_PORTS=() SERVERS_RESP_PORTS=() SERVERS_NODE_PIDS=()
  for ((i = 0; i < $2; i++)); do
    servers_pick_port && members+=("$((i + 1))=$SERVERS_HOST:$SERVERS_PORT")
    servers_pick_port && SERVERS_CLIENT_PORTS+=("$SERVERS_PORT")
    servers_pick_port && SERVERS_RESP_PORTS+=("$SERVERS_PORT")
  done
  for i in "${!members[@]}"; do
    mkdir -p "$folder/$((i + 1))"
    flags=(--listen "$SERVERS_HOST:${SERVERS_CLIENT_PORTS[i]}" --resp-listen "$SERVERS_HOST:${SERVERS_RESP_PORTS[i]}" --http-listen none)
    "$SERVERS_NODE" --node-id $((i + 1)) --data-dir "$folder/$((i + 1))" --peer-listen "${members[i]#*=}" \
      --initial-members "$(cluster_join "${members[@]}")" "${flags[@]}" </dev/null >>"$folder/$((i + 1)).log" 2>&1 &
    SERVERS_PIDS+=("$!") SERVERS_NODE_PIDS+=("$!")
  done
  for i in "${!members[@]}"; do
    servers_await "${SERVERS_RESP_PORTS[i]}" "${SERVERS_NODE_PIDS[i]}" "$folder/$((i + 1)).log"
    servers_await_writes "${SERVERS_RESP_PORTS[i]}" "$folder/$((i + 1)).log"
  done
}

# Waits until the server at port $1 accepts writes. A node listens before there is a leader.
servers_await_writes() {
  local waited answer
  for ((waited = 0; waited < 150; waited++)); do
    answer=
    if exec {connection}<>"/dev/tcp/$SERVERS_HOST/$1"; then
      printf 'DEL servers-await\r\n' >&"$connection"
      read -r -t 2 -u "$connection" answer || true
      exec {connection}>&-
    fi
    [[ $answer != :* ]] || return 0
    sleep 0.1
  done
  tail -n 10 "$2" >&2
  servers_fail "the server at port $1 accepts no writes; its last reply was '${answer%$'\r'}'"
}
