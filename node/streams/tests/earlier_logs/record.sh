#!/usr/bin/env bash
# Generates random logs, lets the state machine of each release apply them, and checks that this version computes the same digests.
#
# Usage: record.sh FIRST_SEED SEEDS [FOLDER]     FOLDER keeps the logs and their digests.
set -euo pipefail
here=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
temporary=$(mktemp -d)
trap 'rm -rf "$temporary"' EXIT
logs=$(realpath --canonicalize-missing "${3:-$temporary/logs}")
export MILLSTREAM_LOG_SEED=${1:?the first seed} MILLSTREAM_LOG_SEEDS=${2:?the number of seeds} MILLSTREAM_EARLIER_LOGS=$logs
cd "$here/../../../.."

# Builds the program $2, which prints the digests of a log, from the sources of the commit $1.
build() {
  if ! git cat-file -e "$1^{commit}" 2>/dev/null; then
    echo "skipped: this copy of the repository lacks the commit $1" >&2
    exit 77
  fi
  local source=$temporary/$1
  mkdir -p "$source/node/streams/src/bin"
  git archive "$1" | tar -x --touch -C "$source"
  cat "$here/replay.rs" - >"$source/node/streams/src/bin/replay.rs" <<'RUST'
fn main() {
    print!("{}", digests(std::fs::read(std::env::args().nth(1).unwrap()).unwrap().into()));
}
RUST
  (cd "$source" && cargo build --locked --target-dir "$temporary/target" --package millstream-streams --bin replay)
  # An interrupted copy must not count as the program.
  install -D "$temporary/target/debug/replay" "$2.new"
  mv "$2.new" "$2"
}

cargo test --package millstream-streams --test integration earlier_logs::generated
for release in 0.3.0:e84e9cd 0.4.0:a1b26087 0.5.0:d0dfd138 0.6.0:256ba467 0.7.0:88f81133; do
  program=${XDG_CACHE_HOME:-$HOME/.cache}/millstream/replay-${release#*:}-$(cksum <"$here/replay.rs" | cut -d ' ' -f 1)
  [[ -x $program ]] || build "${release#*:}" "$program"
  for log in "$logs/${release%:*}"/*; do
    [[ $log == *.digests ]] || "$program" "$log" >"$log.digests"
  done
done
cargo test --package millstream-streams --test integration earlier_logs::logs_replay
