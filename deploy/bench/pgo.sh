#!/usr/bin/env bash
# Builds target/pgo/millstream-node with profile-guided optimisation (PGO), and prints its path. The script builds a node that
# counts its branches, runs loads on it, and builds it again with those counts. It keeps a node whose sources have not changed.
#
# Usage: deploy/bench/pgo.sh [COUNTS]
#
# COUNTS is a file *.profdata that an earlier run has left in target/pgo. After a small fix, that saves two thirds of the time.
# The functions that have changed are then compiled without counts.
#
# Needs micromamba, which downloads Redis's load generator, and rustup, which adds the component llvm-tools to the toolchain.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
CLUSTER_PROFILE=dist
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"
# shellcheck source=SCRIPTDIR/values.sh
source "$here/values.sh"

[[ $# == 0 || ($# == 1 && -f $1) ]] || servers_fail "usage: deploy/bench/pgo.sh [COUNTS]" || exit 2
directory=$(CLUSTER_PROFILE=pgo cluster_binary '')
directory=${directory%/}
host=$(rustc --print host-tuple)
SERVERS_NODE=$directory/$host/dist/millstream-node
seconds=1
declare -A address

# Builds SERVERS_NODE with the compiler flag $1. With --target, the flag does not apply to build scripts and macros.
build_node() {
  # These variables would replace the flag.
  (cd "$CLUSTER_ROOT" && env -u RUSTFLAGS -u CARGO_ENCODED_RUSTFLAGS cargo build --profile dist --locked -p millstream-node \
    --target "$host" --target-dir "$directory" --config "build.rustflags=['$1']")
}

# Runs each kind of load at the node with the index $1. The compiler optimises code for size if no load reaches it.
run_loads() {
  local load
  address[node]=$SERVERS_HOST:${SERVERS_RESP_PORTS[$1]}
  for load in xadd:1 xadd:256 pipeline:16 streams-pipeline:16 large:16 xlen-100:1 xrange:4 xadd-xtrim:1 multi:1 claim:1; do
    timeout 120 "$(cluster_binary millstream-bench-load)" "${load%:*}" "${address[node]}" "${load#*:}" $seconds
  done
  for load in set:256 zadd:256 get:1 writing:1 writing:64 reading:64; do run_value_load node "values-${load%:*}" "${load#*:}"; done
  redis_benchmark node 16 16000 -P 16 -t incr,lpush,rpop,sadd,spop,hset,zpopmin,mset
  redis_benchmark node 16 4000 eval "return cjson.encode(cjson.decode(ARGV[1])) .. #cmsgpack.unpack(cmsgpack.pack({1, 'a', {b = 2}}))" \
    0 '{"id": 1, "tags": ["a", "b"]}'
  for load in batch mixed tail consume; do
    timeout 120 "$(cluster_binary millstream)" --endpoints "$SERVERS_HOST:${SERVERS_CLIENT_PORTS[$1]}" bench "$load" \
      --clients 16 --seconds $seconds
  done
}

# Starts three nodes with $1 threads each, and runs the loads at the node that comes $2 places after the leader.
train() {
  local leader
  LLVM_PROFILE_FILE=$SERVERS_DIR/%p.profraw MILLSTREAM_THREADS=$1 servers_start_nodes nodes 3
  leader=$(leader_index)
  run_loads $(((leader + $2) % 3)) </dev/null >/dev/null
  # A node writes its counts when it exits.
  servers_stop
}

# Prints a hash of the compiler, of this script, and of the files from which the node is built.
sources_hash() (
  cd "$CLUSTER_ROOT"
  {
    rustc --version
    find Cargo.{toml,lock} .cargo node proto deploy/man-pages deploy/bench/pgo.sh -type f ! -name '*.md' ! -path '*/tests/*' \
      ! -path 'node/interop/*' ! -path 'node/process-tests/*' -print0 | LC_ALL=C sort -z | xargs -0 sha256sum
  } | sha256sum
)

sources=$(sources_hash)
if [[ -x $directory/millstream-node && -f $directory/sources && $(<"$directory/sources") == "$sources" ]]; then
  echo "$directory/millstream-node"
  exit
fi
rm -f "$directory/sources"

if (($# == 1)); then
  counts=$(realpath "$1")
else
  create_servers_dir "${TMPDIR:-/tmp}"
  servers_find_redis >&2
  # The format of the counts changes with the version of LLVM, so only the compiler's own tools are sure to read them.
  rustup component add llvm-tools >&2
  cluster_build_clients
  build_node -Cprofile-generate

  servers_say "running the loads"
  train 1 0 >&2
  # The second start also covers the loading of a state, several threads, and calls through a follower.
  train 3 1 >&2
  "$(rustc --print target-libdir)/../bin/llvm-profdata" merge --output "$SERVERS_DIR/merged" "$SERVERS_DIR"/*.profraw
  # A new name makes cargo compile the libraries again.
  counts=$directory/$(cksum <"$SERVERS_DIR/merged" | cut -d ' ' -f 1).profdata
  mv "$SERVERS_DIR/merged" "$counts"
fi

build_node "-Cprofile-use=$counts"
install "$SERVERS_NODE" "$directory"
echo "$sources" >"$directory/sources"
echo "$directory/millstream-node"
