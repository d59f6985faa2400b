#!/usr/bin/env bash
# Installs Redis clients, HAProxy and redis_exporter, and runs suite.py, which tests them while nodes fail; see --help. Only what it
# installs remains, in the user's cache folder.
set -euo pipefail

suite=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
here=$suite/../redis
# shellcheck source=SCRIPTDIR/../frameworks/install.sh
source "$suite/../frameworks/install.sh"
# shellcheck source=SCRIPTDIR/../redis/differential/servers.sh
source "$here/differential/servers.sh"

work=$(mktemp -d)
suite_pid=
# shellcheck disable=SC2317,SC2329 # called by the trap
clean_up() {
  local status=$?
  trap - EXIT
  trap '' INT TERM
  if [[ -n $suite_pid ]] && kill "$suite_pid" 2>/dev/null; then wait "$suite_pid" || true; fi
  rm -rf "$work"
  exit "$status"
}
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# Puts HAProxy and redis_exporter into the PATH. Debian's packages are unpacked, not installed: they would start services.
find_debian_programs() {
  ! { command -v haproxy && command -v prometheus-redis-exporter; } >/dev/null || return 0
  local folder=$cache/failover-debian archive
  local download=(apt-get install --reinstall -qq -y --no-install-recommends --download-only -o Debug::NoLocking=1
    -o "Dir::Cache::archives=$work/archives" haproxy prometheus-redis-exporter)
  if [[ ! -f $folder/complete ]]; then
    cluster_say "downloading HAProxy and redis_exporter"
    rm -rf "$folder"
    mkdir -p "$folder" "$work/archives/partial"
    { "${download[@]}" || { apt-get update -qq && "${download[@]}"; }; } >"$work/apt.log" 2>&1 </dev/null ||
      cluster_fail "install haproxy and prometheus-redis-exporter; apt-get failed: $(tail -n 1 "$work/apt.log")"
    for archive in "$work"/archives/*.deb; do dpkg-deb --extract "$archive" "$folder"; done
    touch "$folder/complete"
  fi
  PATH=$folder/usr/sbin:$folder/usr/bin:$PATH
  LD_LIBRARY_PATH=$folder/usr/lib/$(uname -m)-linux-gnu${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}
  export LD_LIBRARY_PATH
}

# Installs the library $1 of Debian 12, and writes the command of its program to $work/$1.command, one word in each line. On another
# system, it writes the reason to $work/$1.missing.
prepare_debian_library() {
  # The functions expect a name in their own folder for the language.
  if case $1 in
    phpredis) prepare_php ../../failover/php/with_phpredis ;;
    redis-rb) prepare_ruby ../../failover/ruby/with_redis_rb ;;
  esac; then
    printf '%s\n' "${command[@]}" >"$work/$1.command"
  else
    printf '%s' "$missing" >"$work/$1.missing"
  fi
}

export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=$suite/../common
python_install "$suite/requirements.txt"
python=$python_folder/bin/python
# Wrong arguments and --help end the script before the build.
for argument; do
  if [[ $argument == -h || $argument == --help ]]; then
    "$python" "$suite/arguments.py" --help
    exit
  fi
done
debian_libraries=$("$python" "$suite/arguments.py" "$@")

require_node
node_copy "$suite/node" "$work/node"
find_debian_programs
for library in $debian_libraries; do prepare_debian_library "$library"; done
servers_find_redis
servers_build

FAILOVER_WORK=$work MILLSTREAM_NODE=$SERVERS_NODE MILLSTREAM_CLI=$(dirname "$SERVERS_NODE")/millstream \
  REDIS_CLI=$(dirname "$SERVERS_REDIS")/redis-cli "$python" -u "$suite/suite.py" "$@" </dev/null &
suite_pid=$!
wait "$suite_pid"
