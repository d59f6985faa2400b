# shellcheck shell=bash disable=SC2154
# The loads on strings and sorted sets, scripts, and BullMQ. The caller sets `here`, `seconds` and `address`.

# The keys of SET and GET, and the members of ZADD, are chosen at random from this number of names.
value_names=100000

# It changes a key of each of four types, as the scripts of job queues do.
writing_script="local id = redis.call('INCR', 'bench-id') redis.call('HSET', 'job:' .. KEYS[1], 'id', id)
  redis.call('ZADD', 'bench-due', id, KEYS[1]) return redis.call('LPUSH', 'bench-ids', id)"

# Installs BullMQ in the version of the framework tests, and sets `bullmq` to the command of its load.
install_bullmq() {
  # Not in SERVERS_DIR itself, which compare.sh empties except for hidden files.
  local work=$SERVERS_DIR/.bullmq
  mkdir "$work"
  # shellcheck disable=SC2317,SC2329 # called by install.sh
  cluster_say() { servers_say "$@"; }
  # shellcheck source=SCRIPTDIR/../../node/interop/frameworks/install.sh
  source "$SERVERS_ROOT/node/interop/frameworks/install.sh"
  install_node_packages bullmq
  cp "$here/bullmq.mjs" "$work/bullmq"
  bullmq=(node "$work/bullmq/bullmq.mjs")
}

# Sends $3 commands from $2 clients to server $1; the other arguments are for redis-benchmark. Prints the rate, the median
# latency in µs and the number of commands.
redis_benchmark() {
  local output
  output=$(timeout --kill-after=5 $((10 * seconds + 60)) redis-benchmark -h "$SERVERS_HOST" -p "${address[$1]##*:}" --csv \
    -c "$2" -n "$3" -r "$value_names" "${@:4}") || return
  # The second line has the name, the rate, and the mean, minimum and median latency in ms.
  awk -F '","' -v commands="$3" 'NR == 2 { printf "%d %d %d", $2, $5 * 1000, commands }' <<<"$output"
}

# Like redis_benchmark, for calls of the script $4 with a random key.
run_script() {
  local hash
  hash=$(redis-cli -h "$SERVERS_HOST" -p "${address[$1]##*:}" script load "$4") || return
  redis_benchmark "$1" "$2" "$3" evalsha "$hash" 1 key:__rand_int__
}

# Runs load $2 with $3 clients on server $1, and prints the same as redis_benchmark. That program has no limit of time, so the counts
# are about what Redis handles in a second.
run_value_load() {
  case $2 in
    values-set) redis_benchmark "$1" "$3" $((40000 * seconds)) -t set -d 100 ;;
    values-zadd) redis_benchmark "$1" "$3" $((40000 * seconds)) zadd bench-sorted __rand_int__ member:__rand_int__ ;;
    values-get) redis_benchmark "$1" "$3" $((400000 * seconds)) -t get -P 100 ;;
    values-writing) run_script "$1" "$3" $((($3 == 1 ? 2000 : 20000) * seconds)) "$writing_script" ;;
    values-reading) run_script "$1" "$3" $((40000 * seconds)) "return redis.call('GET', KEYS[1])" ;;
    values-bullmq) timeout --kill-after=5 $((seconds + 60)) "${bullmq[@]}" "${address[$1]}" "$3" "$seconds" ;;
  esac
}

# Creates all keys that SET and GET use on server $1, with the names of redis-benchmark, so that each GET finds its key.
fill_values() {
  awk -v count="$value_names" 'BEGIN { for (n = 0; n < count; n++) printf "SET key:%012d %0100d\r\n", n, n }' |
    timeout 120 redis-cli -h "$SERVERS_HOST" -p "${address[$1]##*:}" --pipe >/dev/null ||
    servers_fail "the keys cannot be created on $1"
}
