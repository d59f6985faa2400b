#!/usr/bin/env bash
# Builds Millstream and runs three nodes on this machine until Ctrl-C; see usage below.
set -euo pipefail

# shellcheck source=SCRIPTDIR/cluster.sh
source "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"

usage() {
  cat <<'TEXT'
Usage: deploy/local/run.sh [--demo | --traffic] [--release] [--redis] [--no-console] [--data-dir DIR] [--base-port PORT]

Builds Millstream and runs `millstream dev`: three nodes on loopback in the foreground. Ctrl-C stops them; their data
stay, and the next start goes on with them. docs/guide/chaos.md describes how to break and repair them.

  --demo            run the order pipeline on a new cluster and kill its leader on the way, cut the next leader off, delete
                    the orders by mistake and recover them from the archive; then verify, write a timeline, and exit
  --traffic         run the order pipeline until Ctrl-C, to have something to watch in the console. It writes to the
                    streams orders, orders-dead, payments, shipments and reminders, and trims them
  --release         build optimised programs, for benchmarks and heavy load, and run them without the proxies for faults of
                    the network. The default build is shorter, and `cargo test --workspace` reuses it. Both builds use the same data
  --redis           node 1 listens for Redis clients at their standard port, 6379
  --no-console      leave the ports of the console free
  --data-dir DIR    where data, logs and pid files go   [env MILLSTREAM_LOCAL_DIR; millstream-data/local, with --traffic
                    millstream-data/traffic, with --demo millstream-data/demo, which is emptied first]
  --base-port PORT  clients reach the nodes at PORT, PORT+10 and PORT+20, peers one port above, Redis clients two ports
                    above, browsers four and clients of Sentinel five ports above   [env MILLSTREAM_LOCAL_PORT; 7420]

The Sentinels know the leader as "mymaster". For cluster clients, set MILLSTREAM_RESP_MODE=cluster.
For a continuous backup, set MILLSTREAM_ARCHIVE to a directory.
With MILLSTREAM_NO_BUILD=1, it runs the programs of an earlier --release build.
TEXT
}

demo=false
traffic=false
options=(--output text)
if [[ ${MILLSTREAM_NO_BUILD:-} == 1 ]]; then CLUSTER_PROFILE=release; else CLUSTER_PROFILE=dev; fi
CLUSTER_DIR=${MILLSTREAM_LOCAL_DIR:-}
CLUSTER_BASE_PORT=${MILLSTREAM_LOCAL_PORT:-7420}
while (($# > 0)); do
  case $1 in
    --demo) demo=true ;;
    --traffic) traffic=true ;;
    --release) CLUSTER_PROFILE=release ;;
    --no-console | --redis) [[ " ${options[*]} " == *" $1 "* ]] || options+=("$1") ;;
    --data-dir | --base-port)
      [[ -n ${2:-} ]] || cluster_fail "$1 needs a value" || exit 2
      if [[ $1 == --data-dir ]]; then CLUSTER_DIR=$2; else CLUSTER_BASE_PORT=$2; fi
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
if $demo && $traffic; then cluster_fail "choose either --demo or --traffic" || exit 2; fi
if ! [[ $CLUSTER_BASE_PORT =~ ^[1-9][0-9]{3,4}$ ]] || ((CLUSTER_BASE_PORT > 65513)); then
  cluster_fail "the base port must be a number from 1000 to 65513, not '$CLUSTER_BASE_PORT'" || exit 2
fi
if [[ ${options[*]} == *--redis* ]] && ((CLUSTER_BASE_PORT <= 6379 && 6379 <= CLUSTER_BASE_PORT + 22)); then
  cluster_fail "with --redis, the ports from the base port on must not reach 6379" || exit 2
fi

# A folder that was named is not ours to empty.
if $demo && [[ -n $CLUSTER_DIR ]] && compgen -G "$CLUSTER_DIR/[123]" >/dev/null; then
  cluster_fail "the demo needs a new cluster, and $CLUSTER_DIR holds data" || exit 2
fi
default_dir=$CLUSTER_ROOT/millstream-data/$($demo && echo demo || echo local)
# The pipeline trims "orders", which is also the stream of most examples.
if $traffic; then default_dir=$CLUSTER_ROOT/millstream-data/traffic; fi
wipe=false
[[ -n $CLUSTER_DIR ]] || { CLUSTER_DIR=$default_dir && wipe=$demo; }

if $demo || $traffic; then cluster_build --example order_pipeline; else cluster_build; fi
cluster_say "The programs millstream and millstream-node are in $(cluster_binary '')"
if [[ $CLUSTER_PROFILE == dev ]]; then
  cluster_say "This build is not optimised, and several times slower. For benchmarks, use: deploy/local/run.sh --release"
fi
cluster_say ""

millstream=$(cluster_binary millstream)
pipeline=$(cluster_binary examples/order_pipeline)
options+=("--data-dir=$CLUSTER_DIR" "--base-port=$CLUSTER_BASE_PORT")
if $demo; then
  if $wipe && ! kill -0 "$(cat "$default_dir/2.pid" 2>/dev/null)" 2>/dev/null &&
    ! "$millstream" dev status "--data-dir=$CLUSTER_DIR" &>/dev/null; then rm -rf "$default_dir"; fi
  mkdir -p -- "$CLUSTER_DIR"
  # The scenario is empty, because the demo injects its own faults. Its pipeline gives up on 20 orders on purpose.
  exec "$millstream" dev chaos "${options[@]}" --seed 1 --scenario /dev/null --for 8m --must-exit --max-dead-letters 20 \
    "--report=$CLUSTER_DIR/timeline.html" -- "$CLUSTER_ROOT/deploy/local/demo.sh" "$millstream" "$pipeline"
fi
if [[ $CLUSTER_PROFILE == release ]]; then options+=(--no-proxies); fi
if $traffic; then
  # shellcheck disable=SC2016 # for the inner shell
  options+=(-- bash -c 'trap "exit 0" TERM
    echo "The order pipeline appends 5 to 30 orders per second to the stream \"orders\"."
    "$@" --continuous --endpoints "$MILLSTREAM_ENDPOINTS" & wait
    echo "the order pipeline has ended; the nodes keep running"
    while true; do sleep 3600 & wait; done' traffic "$pipeline")
fi
exec "$millstream" dev "${options[@]}"
