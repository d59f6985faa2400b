#!/usr/bin/env bash
# Replaces redis-server in the tests of redis-rs (REDISRS_SERVER_BIN): accepts their options and runs a node with a RESP
# server at the given port. MILLSTREAM_NODE names the node binary.
#
# The tests end the process with SIGKILL, so this script must replace itself with the node. The node's data are in the
# folder of the log file, which the tests remove.
set -euo pipefail

port=0
host=127.0.0.1
log=
while (($# > 0)); do
  case $1 in
    -v | --version)
      # The tests read the version from this line.
      printf 'Redis server v=%s.0.0 sha=00000000:0 malloc=none bits=64 build=0\n' "${MILLSTREAM_REDIS_LEVEL:-8}"
      exit 0
      ;;
    --port) port=$2 && shift ;;
    --bind) host=$2 && shift ;;
    --logfile) log=$2 && shift ;;
    # Options that a node does not have and that do not matter here.
    --save | --repl-diskless-load | --enable-debug-command) shift ;;
    *)
      printf 'error: no node has an option like %s\n' "$1" >&2
      exit 2
      ;;
  esac
  shift
done
if [[ -z $log ]] || ((port == 0)); then
  printf 'error: needs --port and --logfile\n' >&2
  exit 2
fi

# Two more ports, for gRPC clients and for other nodes. They are below the ports that the system assigns, and probably
# free.
base=$((10000 + $$ % 10000 * 2))
data=${log%/*}/node
# A failed test does not stop its server, so run.sh stops those that remain.
printf '%s\n' "$$" >>"${MILLSTREAM_STAND_INS:-/dev/null}"
exec "$MILLSTREAM_NODE" --node-id 1 --data-dir "$data" --resp-listen "$host:$port" \
  --listen "$host:$base" --advertise "$host:$base" \
  --peer-listen "$host:$((base + 1))" --peer-advertise "$host:$((base + 1))" \
  --initial-members "1=$host:$((base + 1))" >>"$log" 2>&1
