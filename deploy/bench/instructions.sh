#!/usr/bin/env bash
# Counts the instructions of whole requests, from the socket to the reply, for Redis and for one node. Needs valgrind.
#
# Usage: deploy/bench/instructions.sh [OTHER_NODE...]
#
# The counts cover all threads in user space, and hardly depend on other load. OTHER_NODE is the program of another version. With
# CALLGRIND_DIR, the profiles stay in that directory, for callgrind_annotate.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"
# shellcheck source=SCRIPTDIR/values.sh
source "$here/values.sh"

# The scrub works by the time, which valgrind stretches.
export MILLSTREAM_SCRUB_BYTES=0
names=30000
value=$(printf '%0100d' 0)
script=$(printf '%s' "$writing_script" | sha1sum | cut -d ' ' -f 1)
# Description, length of the pipeline, number of requests, request.
loads=(
  "XADD|64|12800|xadd stream * field $value"
  "SET|64|12800|set key:__rand_int__ $value"
  "ZADD|64|12800|zadd sorted __rand_int__ member:__rand_int__"
  "GET|100|20000|get key:__rand_int__"
  "XLEN|100|20000|xlen stream"
  "a script with four writes|16|3200|evalsha $script 1 key:__rand_int__"
  "a script with four writes|1|500|evalsha $script 1 key:__rand_int__"
  "XADD|1|500|xadd stream * field $value"
)
rows=()

# Prints the path of a script that runs the program $2 under callgrind, with profiles named $1.
under_callgrind() {
  printf '#!/usr/bin/env bash\nexec valgrind --quiet --tool=callgrind --instr-atstart=no --callgrind-out-file=%q %q "$@"\n' \
    "$profiles/$1.out" "$2" >"$SERVERS_DIR/$1.sh"
  chmod +x "$SERVERS_DIR/$1.sh"
  echo "$SERVERS_DIR/$1.sh"
}

# Adds a column for the server named $1, with the process $2 and the port $3, and stops the server.
count() {
  local server=(-h "$SERVERS_HOST" -p "$3") row pipeline requests words
  awk -v count=$names -v value="$value" \
    'BEGIN { for (n = 0; n < count; n++) printf "SET key:%012d %s\r\nZADD sorted %d member:%012d\r\n", n, value, n, n }' |
    timeout 300 redis-cli "${server[@]}" --pipe >/dev/null
  redis-cli -e "${server[@]}" eval "$writing_script" 1 key >/dev/null
  callgrind_control --instr=on "$2" &>/dev/null
  for row in "${!loads[@]}"; do
    IFS='|' read -r _ pipeline requests words <<<"${loads[row]}"
    read -ra words <<<"$words"
    callgrind_control --zero "$2" &>/dev/null
    timeout 300 redis-benchmark "${server[@]}" -q -c 1 -P "$pipeline" -n "$requests" -r $names "${words[@]}" >/dev/null
    callgrind_control --dump "$2" &>/dev/null
    rows[row]+=" $(grouped "$(sed -n 's/^totals: //p' "$profiles/$1.out.$((row + 1))") / $requests") |"
  done
  callgrind_control --instr=off "$2" &>/dev/null
  servers_stop
}

command -v valgrind >/dev/null || servers_fail "valgrind is missing"
for program; do [[ -f $program && -x $program ]] || servers_fail "$program is not a program" || exit 2; done
create_servers_dir "${TMPDIR:-/tmp}"
profiles=$(realpath "${CALLGRIND_DIR:-$SERVERS_DIR}")
servers_find_redis
servers_build

SERVERS_REDIS=$(under_callgrind redis "$SERVERS_REDIS") servers_start_redis redis "${durable[@]}"
count redis "$SERVERS_PID" "$SERVERS_PORT"
heading='| request | pipeline | Redis |' rule='|---|--:|--:|' number=0
for program in "$@" "$SERVERS_NODE"; do
  name=node-$((++number))
  SERVERS_NODE=$(under_callgrind "$name" "$(realpath "$program")") servers_start_nodes "$name" 1
  count "$name" "${SERVERS_NODE_PIDS[0]}" "${SERVERS_RESP_PORTS[0]}"
  heading+=" $("$program" --version) |" rule+='--:|'
done

printf '%s\n' "$heading" "$rule"
for row in "${!loads[@]}"; do
  IFS='|' read -r description pipeline _ <<<"${loads[row]}"
  printf '| %s | %d |%s\n' "$description" "$pipeline" "${rows[row]}"
done
