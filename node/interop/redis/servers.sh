# shellcheck shell=bash disable=SC2034,SC2154
# Starts the servers for run.sh: three nodes or a Redis; or uses a given server, for which most functions do nothing.
# Sourced by run.sh in this folder, which sets `servers` and `given`, and calls cluster_begin.

redis_pid=
redis_port=
leader=

servers_name() {
  case $servers in
    cluster) echo "three nodes" ;;
    redis) "$given" --version | cut -d ' ' -f 1-3 ;;
    address) echo "$given" ;;
  esac
}

redis_start() {
  local deadline=$((SECONDS + 10))
  "$given" --port "$redis_port" --bind 127.0.0.1 --dir "$work" --save '' --appendonly yes \
    --appendfsync always </dev/null >>"$work/redis.log" 2>&1 &
  redis_pid=$!
  until cluster_is_taken "$redis_port"; do
    ((SECONDS < deadline)) || cluster_fail "$given does not listen" || return
    sleep 0.1
  done
}

servers_start() {
  case $servers in
    cluster) cluster_start ;;
    redis) redis_port=$(cluster_free_port 28420) && redis_start ;;
  esac
}

# Waits for a leader and sets `leader` to its id.
servers_choose_leader() { [[ $servers != cluster ]] || leader=$(cluster_leader); }

# The addresses of the RESP servers, separated by commas. The leader is first, so that programs know which node will be
# killed.
servers_addresses() {
  local node list=()
  case $servers in
    cluster)
      servers_choose_leader
      list=("$(cluster_address redis "$leader")")
      for node in 1 2 3; do
        ((node == leader)) || list+=("$(cluster_address redis "$node")")
      done
      cluster_join "${list[@]}"
      ;;
    redis) printf '127.0.0.1:%d' "$redis_port" ;;
    address) printf '%s' "$given" ;;
  esac
}

servers_kill_leader() {
  case $servers in
    cluster) cluster_fault kill "$leader" ;;
    redis) { kill -KILL "$redis_pid" && ! wait "$redis_pid"; } 2>/dev/null ;;
  esac
}

# Returns when the server listens again.
servers_start_leader() {
  case $servers in
    cluster) cluster_fault restart "$leader" ;;
    redis) redis_start ;;
  esac
}
