# shellcheck shell=bash disable=SC2154
# Compares this version with other ones. Sourced by compare.sh, whose variables and functions it uses.

# The loads: workload, clients, description.
version_loads() {
  cat <<'TEXT'
append:1:XADD, 1 client
append:16:XADD, 16 clients
append:256:XADD, 256 clients
pipeline:16:pipelines of 16 XADD, 16 clients
streams-pipeline:16:the same over 100,000 streams
large:64:XADD of 8,192 bytes, 64 clients
values-group:64:XREADGROUP COUNT 1, 64 clients
values-set:256:SET of 100 bytes, 256 clients
values-zadd:256:ZADD to one sorted set, 256 clients
xlen-100:1:XLEN, pipeline of 100
values-get:1:GET of 100 bytes, pipeline of 100
values-writing:1:a script with four writes, 1 client
values-writing:64:a script with four writes, 64 clients
values-reading:64:a script that only reads, 64 clients
values-bullmq:50:BullMQ jobs, added and processed, 50 concurrent
TEXT
}

# Starts three nodes with each program of `other_nodes`, and lists these servers in `others`.
start_other_versions() {
  local i
  others=()
  for i in "${!other_nodes[@]}"; do
    SERVERS_NODE=${other_nodes[i]} servers_start_nodes "other$i" 3
    find_leader "other$i"
    add_server "other$i" 3 xadd "$leader"
    others+=("other$i")
  done
}

# Gives server $1 a group with enough entries for all rounds of `values-group`.
fill_group() {
  local server=(-h "$SERVERS_HOST" -p "${address[$1]##*:}")
  timeout 300 redis-benchmark "${server[@]}" -n $((group_reads * seconds * rounds)) -P 100 \
    xadd bench-group '*' field "$(printf '%0100d' 0)" >/dev/null
  redis-cli -e "${server[@]}" xgroup create bench-group group 0 >/dev/null
}

measure_versions() {
  local loads load_line workload clients server round before key
  mapfile -t loads < <(version_loads)
  for load_line in "${loads[@]}"; do
    IFS=: read -r workload clients _ <<<"$load_line"
    replace_servers
    start_other_versions
    if [[ $workload == values-group ]]; then
      for server in redis replicas "${others[@]}" three; do fill_group "$server"; done
    elif [[ $workload == values-get ]]; then
      for server in redis replicas "${others[@]}" three; do fill_values "$server"; done
    fi
    for ((round = 0; round < rounds; round++)); do
      for server in redis replicas "${others[@]}" three; do
        before=$(disk_bytes)
        measure "$server" "$workload" "$clients"
        # Checkpoints that lag behind count as written bytes, and must not slow down the next server.
        await_idle_disk
        key=$server,$workload,$clients
        written["$key"]=$((${written[$key]:-0} + $(disk_bytes) - before))
      done
    done
  done
}

# Prints the bytes that each of the $2 processes of server $1 has written to the device for an append of a single client.
bytes_per_append() {
  grouped "${written[$1,append,1]} / $2 / ${total[$1,append,1]}"
}

print_versions() {
  local workload clients name program
  printf '\nOperations/s of Redis, ratios to that, and (µs of CPU time per operation):\n\n'
  printf '| load | Redis | 2 replicas |'
  for program in "${other_nodes[@]}" "$SERVERS_NODE"; do printf ' %s |' "$("$program" --version)"; done
  printf '\n|---|--:|--:|--:|%s\n' "$(printf -- '--:|%.0s' "${others[@]}")"
  while IFS=: read -r workload clients name; do
    printf '| %s |%s\n' "$name" "$(cells "$workload" "$clients" replicas "${others[@]}" three)"
  done < <(version_loads)
  printf '\nBytes at the device for an append of one client: %s for Redis; for each node, %s with the first version and %s with this one.\n' \
    "$(bytes_per_append redis 1)" "$(bytes_per_append other0 3)" "$(bytes_per_append three 3)"
}
