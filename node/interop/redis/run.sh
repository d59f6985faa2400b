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

Runs the cases of python/cases.py with redis-py. Then it kills the leader during appends and reads of redis-py (blocking and
asyncio), node-redis (current, 3.x), ioredis, go-redis and Jedis.

  --quick                the part for .ci/run: the cases, and a failover with node-redis
  --all                  fail if go-redis or Jedis cannot run. By default they are skipped if their tools are
                         missing, and the exit code is 77
  --secure               with TLS and a user; without Jedis and node-redis 3
  --only NAME            only the clients whose names contain NAME, or "cases"
  --no-build             do not build the node
  --address HOST:PORT    run the cases against any server. ITS DATA ARE DELETED (FLUSHALL)
  --redis-server BINARY  run against a Redis with `appendfsync always`, which is killed and restarted instead of the
                         leader. This verifies that the tests expect the behaviour of Redis

Needs Python 3.11, Node.js 26 and cargo. go-redis needs go 1.24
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

runs=0
failures=()

# Coordinates the failure with the process $2 through the folder $1: kills the leader once the program has appended enough,
# and restarts it after 3 seconds.
fail_leader() {
  local folder=$1
  until [[ -e $folder/ready ]]; do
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
  ! $secure || [[ $1 != jedis && $1 != node-redis-3 ]]
}

# Continues without the program $1 because of $2, unless it was requested.
left_out=()
leave_out() {
  if $all || [[ $only == "$1" ]]; then cluster_fail "$1 cannot be run: $2" || exit; fi
  left_out+=("$1: $2")
}

# Runs the cases with the protocol version $1.
cases() {
  wanted cases || return 0
  cluster_say "--- cases, RESP$1"
  runs=$((runs + 1))
  "${python[@]}" "$here/python/cases.py" "$(servers_addresses)" "$1" </dev/null &
  wait $! || failures+=("cases, RESP$1")
}

# Runs a client through a failover. Arguments: name, protocol version, command.
failover() {
  local name=$1 protocol=$2 folder pid
  shift 2
  wanted "$name" && [[ $servers != address ]] || return 0
  cluster_say "--- $name, RESP$protocol"
  runs=$((runs + 1))
  folder=$(mktemp -d "$work/failover.XXXX")
  "${python[@]}" "$here/python/failover.py" "$(servers_addresses)" "$protocol" "$folder" "$@" </dev/null &
  pid=$!
  fail_leader "$folder" "$pid"
  wait "$pid" || failures+=("$name, RESP$protocol")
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

export PYTHONDONTWRITEBYTECODE=1
python=(timeout --kill-after=5 120 "$venv/bin/python" -u)
if $quick; then
  cases 3
  failover node-redis 3 node "$node_programs/node_redis.mjs"
else
  for protocol in 3 2; do
    cases "$protocol"
    failover redis-py "$protocol" "$venv/bin/python" "$here/python/with_redis_py.py"
    failover redis-py-asyncio "$protocol" "$venv/bin/python" "$here/python/with_redis_py_asyncio.py"
    failover node-redis "$protocol" node "$node_programs/node_redis.mjs"
    failover ioredis "$protocol" node "$node_programs/ioredis.mjs"
    [[ -z $go_redis ]] || failover go-redis "$protocol" "$go_redis"
    [[ -z $jedis ]] || failover jedis "$protocol" java -cp "$jedis" Main
  done
  failover node-redis-3 2 node "$node_programs/node_redis_3.mjs"
fi

for line in "${left_out[@]}"; do printf 'skipped: %s\n' "$line"; done
((runs > 0)) || cluster_fail "no program was run"
printf '\n%d programs in %d s against %s\n' "$runs" $((SECONDS - began)) "$(servers_name)"
for failure in "${failures[@]}"; do printf 'FAILED: %s\n' "$failure"; done
((${#failures[@]} == 0)) || exit 1
((${#left_out[@]} == 0)) || exit 77
