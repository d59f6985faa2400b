#!/usr/bin/env bash
# Runs programs that use frameworks for Redis against three nodes, with and without a failure of the leader; see usage
# below. Only what it installs remains, in the user's cache folder.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../../deploy/local/cluster.sh
source "$here/../../../deploy/local/cluster.sh"
# shellcheck source=SCRIPTDIR/../redis/servers.sh
source "$here/../redis/servers.sh"
# shellcheck source=SCRIPTDIR/install.sh
source "$here/install.sh"

# Each program: name, language, and the package whose version is shown.
catalogue=(
  bullmq:node:bullmq
  socketio:node:@socket.io/redis-streams-adapter
  moleculer:node:@moleculer/channels
  docket:python:pydocket
  rq:python:rq
  celery:python:celery
  dramatiq:python:dramatiq
  huey:python:huey
  sidekiq:ruby:ruby-sidekiq
  laravel:php:php-illuminate-queue
  litestar:python:litestar
  faststream:python:faststream
  faststream-request:python:faststream
  taskiq:python:taskiq-redis
  walrus:python:walrus
  broadcaster:python:broadcaster
  streaq:python:streaq
  symfony:php:php-symfony-messenger
  prefect-redis:python:prefect-redis
  laravel-backlog:php:php-illuminate-queue
  huey-backlog:python:huey
  bullmq-backlog:node:bullmq
  saq-backlog:python:saq
  rq-backlog-empty:python:rq
  rq-backlog-bulk:python:rq
  dramatiq-backlog:python:dramatiq
  sidekiq-backlog:ruby:ruby-sidekiq
  celery-backlog:python:celery
)
quick_programs=(bullmq socketio taskiq huey)
declare -A debian_versions=([php-symfony-messenger]=5.4 [php-illuminate-queue]=8.83 [ruby-sidekiq]=6.4)

usage() {
  cat <<TEXT
Usage: node/interop/frameworks/run.sh [--quick] [--backlogs] [--size N] [--redis] [--no-build] [PROGRAM...]

Runs a program for each framework against three nodes. Each produces and consumes messages, retries where the framework
can, and checks its counts. It is connected to a follower and runs twice: without a fault, and with a failover, for
which it kills the leader while it handles its twelfth delivery. Prints a table at the end.

A backlog case has "backlog" in its name. It gives its framework many jobs at once, checks the counts, and prints the
size and the seconds that the framework took. It runs once, without a fault.

  PROGRAM     runs only these programs
  --quick     the part for .ci/run: only with a failover, and by default only ${quick_programs[*]}
  --backlogs  runs only the backlog cases
  --size N    the number of jobs in each backlog case; for Celery, the rows of 250 bytes in its result. By default each
              has a size at which Millstream 0.3.0 failed
  --redis     runs against Redis 8.8 instead, without a fault. This verifies that the programs expect its behaviour
  --no-build  does not build the node

Programs:
$(printf '%s ' "${catalogue[@]%%:*}" | fold -s -w 110 | sed 's/^/  /; s/ $//')

Needs Python 3.11, Node.js 26 and cargo. Symfony, Laravel
and Sidekiq need Debian 12, whose PHP and Ruby are unpacked into the cache; elsewhere they are skipped: the exit code
is 77, or 1 if one was named.
--redis needs micromamba, unless SERVERS_REDIS names a redis-server.
TEXT
}

declare -A language distribution
for entry in "${catalogue[@]}"; do
  IFS=: read -r name kind main_package <<<"$entry"
  language[$name]=$kind distribution[$name]=$main_package
done

is_backlog() { [[ $1 == *-backlog* ]]; }

quick=false
backlogs=false
size=
build=true
servers=cluster
named=()
while (($# > 0)); do
  argument=$1
  shift
  case $argument in
    --quick) quick=true ;;
    --backlogs) backlogs=true ;;
    --size)
      if [[ ! ${1:-} =~ ^[1-9][0-9]*$ ]]; then
        cluster_fail "--size needs a positive number" || usage >&2
        exit 2
      fi
      size=$1
      shift
      ;;
    --redis) servers=redis ;;
    --no-build) build=false ;;
    -h | --help)
      usage
      exit 0
      ;;
    *)
      if [[ -z $argument || -z ${language[$argument]:-} ]]; then
        cluster_fail "unknown argument $argument" || usage >&2
        exit 2
      fi
      named+=("$argument")
      ;;
  esac
done

programs=("${catalogue[@]%%:*}")
parts=(plain failover)
if $quick; then programs=("${quick_programs[@]}") parts=(failover); fi
if $backlogs; then
  programs=()
  for name in "${catalogue[@]%%:*}"; do
    if is_backlog "$name"; then programs+=("$name"); fi
  done
fi
if ((${#named[@]} > 0)); then programs=("${named[@]}"); fi
if [[ $servers == redis ]]; then parts=(plain); fi

# Prints the parts that the program $1 runs.
parts_of() { if is_backlog "$1"; then echo plain; else echo "${parts[*]}"; fi; }

cluster_begin

# Prints the path of Redis 8.8. In a subshell, because that file defines other functions with the names of servers.sh.
find_redis() (
  # shellcheck source=/dev/null # its variables are meant to stay in the subshell
  source "$here/../redis/differential/servers.sh"
  servers_find_redis && printf '%s' "$SERVERS_REDIS"
)

# Prints the version of the framework of program $1.
version() {
  case ${language[$1]} in
    python) sed -n "s/^${distribution[$1]}==//p" "$(python_requirements "$1")" ;;
    node) sed -nE "s|.*\"${distribution[$1]}\": \"(.*)\".*|\1|p" "$here/node/packages/$(framework_of "$1")/package.json" ;;
    php | ruby) printf '%s' "${debian_versions[${distribution[$1]}]}" ;;
  esac
}

# Sets `address` to that of Redis or of a follower, and `leader` to the id of the leader.
choose_address() {
  if [[ $servers == cluster ]]; then
    servers_choose_leader
    address=$(cluster_address redis $((leader % 3 + 1)))
  else
    address=$(servers_addresses)
  fi
}

# Succeeds if three nodes answer, and have the same data at the same position of the log.
nodes_agree() {
  local status name
  status=$(cluster_status | grep -E '"role":"(leader|follower)"')
  for name in term applied_index digest; do
    [[ $(cluster_field "$name" <<<"$status" | uniq -c) =~ ^\ *3\  ]] || return 1
  done
}

# Restarts the leader after a failover, and waits until all nodes have the same data. Fails if another node has ended.
restore_nodes() {
  [[ $servers == cluster ]] || return 0
  if [[ $1 == failover ]]; then servers_start_leader; fi
  local deadline=$((SECONDS + 60))
  until nodes_agree; do
    ((SECONDS < deadline)) || cluster_fail "the nodes do not agree: $(cluster_status)" || return
    sleep 0.3
  done
}

# By program and part: the cell of the table.
declare -A outcome
failures=0

# Runs `command`, which is the program $1, for the part $2.
run_program() {
  local name=$1 part=$2 output=$work/output status=0 victim='' began=$SECONDS problem='' limit=90
  if is_backlog "$name"; then limit=$((limit + ${size:-0} / 500)); fi
  choose_address
  [[ $part == plain ]] || victim=$(<"$CLUSTER_DIR/$leader.pid")
  cluster_say "--- $name, $part"
  LEADER_PID=$victim BACKLOG_SIZE=$size timeout --kill-after=5 "$limit" "${command[@]}" "${address%:*}" "${address##*:}" \
    </dev/null >"$output" 2>&1 &
  wait $! || status=$?
  tail -n 60 "$output" | cut -c 1-300

  if ((status != 0)); then
    problem="status $status"
  elif ! grep --quiet '^ok: ' "$output"; then
    problem="no result"
  elif [[ $part == failover ]] && ! grep --quiet '^killed the leader' "$output"; then
    problem="no failover"
  fi
  if [[ -n $problem ]]; then
    outcome[$name,$part]="FAILED: $problem"
    failures=$((failures + 1))
  else
    outcome[$name,$part]="passed in $((SECONDS - began)) s"
  fi
  restore_nodes "$part"
}

print_table() {
  local name format='%-20s%-10s%-22s%s\n'
  # shellcheck disable=SC2059 # the format is a constant
  {
    printf "\n$format" program version "no fault" "leader killed"
    for name in "${programs[@]}"; do
      printf "$format" "$name" "$(version "$name")" "${outcome[$name,plain]:--}" "${outcome[$name,failover]:--}"
    done
  }
}

# Everything is installed before the servers start, so that the time at the end is that of the tests.
runnable=()
skipped=()
for name in "${programs[@]}"; do
  if [[ ${language[$name]} != php && ${language[$name]} != ruby ]]; then
    "prepare_${language[$name]}" "$name"
  elif ! "prepare_${language[$name]}" "$name"; then
    skipped+=("$name: $missing")
    for part in $(parts_of "$name"); do outcome[$name,$part]=skipped; done
    ((${#named[@]} == 0)) || failures=$((failures + 1))
    continue
  fi
  runnable+=("$name")
done
# shellcheck disable=SC2119 # nothing else to build
if [[ $servers == redis ]]; then given=$(find_redis); elif $build; then cluster_build; fi

SECONDS=0
servers_start
for name in "${runnable[@]}"; do
  "prepare_${language[$name]}" "$name"
  for part in $(parts_of "$name"); do run_program "$name" "$part"; done
done

print_table
for line in "${skipped[@]}"; do printf 'skipped: %s\n' "$line"; done
printf '\n%d programs in %d s against %s; %d failures\n' ${#runnable[@]} "$SECONDS" "$(servers_name)" "$failures"
((failures == 0)) || exit 1
((${#skipped[@]} == 0)) || exit 77
