# shellcheck shell=bash disable=SC2154
# The pause of writes after a leader has failed. Sourced by compare.sh, whose variables and functions it uses.

# By server and signal: the pause of each round in milliseconds.
declare -A pauses

# Sets `leader_pid` to the process with the address $1, and `survivor` to another address. The other arguments are the addresses of
# the last three processes.
note_leader() {
  local node
  for node in 2 3 4; do
    if [[ ${!node} == "$1" ]]; then leader_pid=${SERVERS_PIDS[node - 5]}; else survivor=${!node}; fi
  done
}

start_sentinels() {
  local sentinel
  start_replicated_redis
  leader_pid=${SERVERS_PIDS[-3]}
  for sentinel in 1 2 3; do
    servers_pick_port
    printf 'port %d\nbind %s\nsentinel monitor bench %s %d 2\n' "$SERVERS_PORT" "$SERVERS_HOST" "$SERVERS_HOST" \
      "${replicated_ports[0]}" >"$SERVERS_DIR/sentinel-$sentinel.conf"
    "$SERVERS_REDIS" "$SERVERS_DIR/sentinel-$sentinel.conf" --sentinel </dev/null >"$SERVERS_DIR/sentinel-$sentinel.log" 2>&1 &
    SERVERS_PIDS+=("$!")
    servers_await "$SERVERS_PORT" "$!" "$SERVERS_DIR/sentinel-$sentinel.log"
  done
  survivor=$SERVERS_HOST:$SERVERS_PORT
  # They find each other through the primary, every two seconds.
  sleep 5
}

# Writes values until the leader has 2 GiB of resident memory.
start_large_nodes() {
  start_three_nodes
  redis-cli -e -h "$SERVERS_HOST" -p "${leader##*:}" config set maxmemory 4gb >/dev/null
  while (($(ps -o rss= -p "$leader_pid") < 2 << 20)); do
    timeout 120 redis-benchmark -h "$SERVERS_HOST" -p "${leader##*:}" -q -t set -d 20000 -c 4 -n 5000 -r 1000000000 >/dev/null
  done
  await_idle_disk
}

# Sends the signal $2 to the leader of new servers, $3 times. $1 is a row of the table, $4 starts the servers, and $5 is their kind.
measure_pauses() {
  local round
  for ((round = 0; round < $3; round++)); do
    ((SECONDS < limit)) || servers_fail "the time limit of $limit s has passed"
    rm -rf "${SERVERS_DIR:?}"/*
    "$4"
    pauses[$1,$2]+=" $(python3 -B "$here/failover.py" "$5" "$survivor" "$2" "$leader_pid")"
    servers_say "$1, $2: ${pauses[$1,$2]##* } ms"
    kill -KILL "${SERVERS_PIDS[@]}" 2>/dev/null || true
    servers_stop 2>/dev/null
  done
}

measure_failover() {
  servers_stop
  measure_pauses three SIGKILL $((10 * rounds)) start_three_nodes nodes
  measure_pauses three SIGSTOP "$rounds" start_three_nodes nodes
  measure_pauses large SIGKILL 1 start_large_nodes nodes
  # Sentinel treats both signals alike, and its wait of 30 s hardly varies.
  measure_pauses sentinel SIGKILL 1 start_sentinels sentinel
}

# Prints the cells with the median and the longest of the pauses $1.
pause_cells() {
  local sorted
  mapfile -t sorted < <(xargs -r -n 1 <<<"$1" | sort -n)
  case ${#sorted[@]} in
    0) printf ' – | – |' ;;
    1) printf ' %s | – |' "$(grouped "${sorted[0]}")" ;;
    *) printf ' %s | %s |' "$(grouped "${sorted[${#sorted[@]} / 2]}")" "$(grouped "${sorted[-1]}")" ;;
  esac
}

print_failover() {
  local server name
  printf '\nMilliseconds from the failure of the leader to the next acknowledged write:\n\n'
  printf '| server | killed: median | longest | stopped: median | longest |\n|---|--:|--:|--:|--:|\n'
  while IFS=: read -r server name; do
    printf '| %s |%s%s\n' "$name" "$(pause_cells "${pauses[$server,SIGKILL]:-}")" "$(pause_cells "${pauses[$server,SIGSTOP]:-}")"
  done <<'TEXT'
three:Millstream
large:Millstream with 2 GiB of resident memory
sentinel:Redis with Sentinel
TEXT
}
