#!/usr/bin/env bash
# Tests third-party Redis clients against the RESP servers of three nodes, with and without a failure of the leader; see
# usage below. Only what it installs remains, in the user's cache folder.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../../deploy/local/cluster.sh
source "$here/../../../deploy/local/cluster.sh"
# shellcheck source=SCRIPTDIR/install.sh
source "$here/install.sh"
# shellcheck source=SCRIPTDIR/servers.sh
source "$here/servers.sh"
# shellcheck source=SCRIPTDIR/../secure.sh
source "$here/../secure.sh"

usage() {
  cat <<'TEXT'
Usage: node/interop/redis/run.sh [--quick | --all] [--secure] [--only NAME] [--no-build]
                                   [--address HOST:PORT | --redis-server BINARY]

Runs redis-py (blocking, asyncio and a FastAPI service), node-redis (current, 3.x), ioredis, go-redis and Jedis:
each with the cases of cases.txt, and then while the leader is killed during appends and reads.
Prints a table at the end.

  --quick                the part for .ci/run: redis-py, node-redis with a leader failure
  --all                  fail if go-redis or Jedis cannot run. By default they are skipped if their tools are
                         missing, and the exit code is 77
  --secure               with TLS and a user; without Jedis, node-redis 3 and the HTTP services
  --only NAME            only the programs whose names contain NAME
  --no-build             do not build the node and the example
  --address HOST:PORT    run the cases of cases.txt against any server. ITS DATA ARE DELETED (FLUSHALL)
  --redis-server BINARY  run against a Redis with `appendfsync always`, which is killed and restarted instead of the
                         leader. This verifies that the tests expect the behaviour of Redis

Needs Python 3.11 and cargo. If node 20 or newer and npm are missing, node is installed from PyPI. go-redis needs go 1.24
(1.21 downloads it), and respects the variables of Go (GOPROXY, GOWORK, ...). Jedis needs JDK 17 or newer, and mvn or
JEDIS_CLASSPATH, a folder with the jars of Jedis and its dependencies.
TEXT
}

quick=false
all=false
secure=false
build=true
only=
servers=cluster
given=
while (($# > 0)); do
  case $1 in
    --quick) quick=true ;;
    --all) all=true ;;
    --secure) secure=true ;;
    --no-build) build=false ;;
    --only | --address | --redis-server)
      [[ -n ${2:-} ]] || cluster_fail "$1 needs a value" || exit 2
      case $1 in
        --only) only=$2 ;;
        --address) servers=address given=$2 ;;
        --redis-server) servers=redis given=$2 ;;
      esac
      shift
      ;;
    -h | --help)
      usage
      exit 0
      ;;
    *)
      cluster_fail "unknown argument $1" || usage >&2
      exit 2
      ;;
  esac
  shift
done
if $quick && $all; then cluster_fail "--quick and --all cannot be combined" || exit 2; fi
if $secure && [[ $servers != cluster ]]; then cluster_fail "--secure is for three nodes" || exit 2; fi

cluster_begin

# The result lines of the programs, and further failures.
results=()
complaints=()

# Coordinates the failure with the process $2 through the folder $1: kills the leader once the program has appended enough,
# and restarts it after 3 seconds.
fail_leader() {
  local folder=$1 progress
  until progress=$(cat "$folder/progress" 2>/dev/null) && ((${progress:-0} >= 200)); do
    kill -0 "$2" 2>/dev/null || return 0
    sleep 0.05
  done
  servers_choose_leader
  date +%s%3N >"$folder/killed.new" && mv "$folder/killed.new" "$folder/killed"
  servers_kill_leader
  sleep 3
  servers_start_leader
  date +%s%3N >"$folder/restored.new" && mv "$folder/restored.new" "$folder/restored"
}

wanted() {
  [[ -z $only || $1 == *"$only"* ]] || return 1
  # These programs do not know TLS.
  ! $secure || [[ $1 != jedis && $1 != node-redis-3-* ]]
}

# Continues without the program $1 because of $2, unless it was requested.
left_out=()
leave_out() {
  if $all || [[ $only == "$1" ]]; then cluster_fail "$1 cannot be run: $2" || exit; fi
  left_out+=("$1: $2")
}

# Runs a program. Arguments: name, protocol version, part, command.
program() {
  local name=$1 protocol=$2 part=$3 status=0 folder output line case program_pid
  shift 3
  wanted "$name" || return 0
  [[ $part == plain || $servers != address ]] || return 0
  folder=$(mktemp -d "$work/program.XXXX")
  output=$folder/output
  cluster_say "--- $name, RESP$protocol, $part"
  timeout --kill-after=5 120 "$@" --addresses "$(servers_addresses)" --protocol "$protocol" --part "$part" \
    --fault-dir "$folder" </dev/null >"$output" 2>&1 &
  program_pid=$!
  if [[ $part == failover ]]; then fail_leader "$folder" "$program_pid"; fi
  wait "$program_pid" || status=$?

  grep -v -e '^ok ' -e '^result|' "$output" || true
  line=$(grep '^result|' "$output" | tail -n 1) || true
  if [[ $line == *"|0" && $line != *"|0|0" ]]; then
    ((status == 0)) || complaints+=("$name, RESP$protocol, $part: status $status")
  else
    complaints+=("$name, RESP$protocol, $part: failed cases, or no result (status $status)")
  fi
  results+=("${line:-result|$name|?|RESP$protocol|$part|0|1}")
  [[ $part == plain ]] || return 0
  while read -r case _; do
    [[ -z $case || $case == '#' ]] || grep --quiet -E "^(ok $case\$|FAILED $case:)" "$output" ||
      complaints+=("$name, RESP$protocol: the case $case was not run")
  done <"$here/cases.txt"
}

print_table() {
  local client version protocol part passed failed
  printf '\n%-24s%-10s%-10s%-10s%8s%8s\n' client version protocol part passed failed
  for line in "${results[@]}"; do
    IFS='|' read -r _ client version protocol part passed failed <<<"$line"
    printf '%-24s%-10s%-10s%-10s%8s%8s\n' "$client" "$version" "$protocol" "$part" "$passed" "$failed"
  done
}

install_python
install_node
go_redis=
jedis=
if ! $quick; then
  if wanted go-redis; then install_go_redis || leave_out go-redis "$missing"; fi
  if wanted jedis; then install_jedis || leave_out jedis "$missing"; fi
fi
if $build && [[ $servers == cluster ]]; then cluster_build; fi
if $secure; then secure_begin "$work/certs"; fi
servers_start
began=$SECONDS

python=(env PYTHONDONTWRITEBYTECODE=1 "$venv/bin/python" -u)
if $quick; then
  program redis-py 3 plain "${python[@]}" "$here/python/redis_py_sync.py"
  program node-redis 3 plain node "$node_programs/node_redis.mjs"
  # TLS makes no difference in a failover.
  $secure || program node-redis 3 failover node "$node_programs/node_redis.mjs"
else
  for protocol in 3 2; do
    for part in plain failover; do
      # For the others, the protocol version makes no difference in a failover.
      program redis-py "$protocol" "$part" "${python[@]}" "$here/python/redis_py_sync.py"
      program node-redis "$protocol" "$part" node "$node_programs/node_redis.mjs"
      [[ $protocol == 3 || $part == plain ]] || continue
      program redis-py-asyncio "$protocol" "$part" "${python[@]}" "$here/python/redis_py_asyncio.py"
      program ioredis "$protocol" "$part" node "$node_programs/ioredis.mjs"
      [[ -z $go_redis ]] || program go-redis "$protocol" "$part" "$go_redis"
      [[ -z $jedis ]] || program jedis "$protocol" "$part" java -cp "$jedis" Main
    done
  done
  for part in plain failover; do
    program node-redis-3-callback 2 "$part" node "$node_programs/node_redis_3.mjs" --style callback
    program node-redis-3-promise 2 "$part" node "$node_programs/node_redis_3.mjs" --style promise
  done
fi

((${#results[@]} == 0)) || print_table
for line in "${left_out[@]}"; do printf 'skipped: %s\n' "$line"; done
((${#results[@]} > 0)) || cluster_fail "no program was run"
printf '\n%d programs in %d s against %s\n' ${#results[@]} $((SECONDS - began)) "$(servers_name)"
for complaint in "${complaints[@]}"; do printf 'FAILED: %s\n' "$complaint"; done
((${#complaints[@]} == 0)) || exit 1
((${#left_out[@]} == 0)) || exit 77
