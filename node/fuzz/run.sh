#!/usr/bin/env bash
# Fuzzes the parsers with libFuzzer, one target after the other. Installs clang with apt-get if it is missing. The corpus and the
# inputs that fail stay in `fuzz` in the target directory.
#
# Usage: run.sh SECONDS [TARGET...]     the time for each target; by default, all targets
#        run.sh --replay TARGET FILE    runs one input
#        run.sh --check                 checks the format, runs clippy and makes the seeds, without a build
set -euo pipefail
here=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
export CARGO_TARGET_DIR
CARGO_TARGET_DIR=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-$here/../../target}/fuzz")
if [[ ${1:-} == --replay ]]; then input=$(realpath "${3:?the file}"); fi
cd "$here"
host=$(rustc --print host-tuple)
cp ../../Cargo.lock .
rm -rf "$CARGO_TARGET_DIR/seeds"
python3 -B seeds.py "$CARGO_TARGET_DIR/seeds"

if [[ ${1:?the seconds for each target} == --check ]]; then
  cargo fmt --check
  # The setting replaces the script that compiles Luau.
  exec cargo clippy --target "$host" --config "target.$host.lua.rustc-link-lib=[]" -- -D warnings
fi

find_libfuzzer() { compgen -G "$(clang++ -print-resource-dir)/lib/linux/libclang_rt.fuzzer-${host%%-*}.a"; }
if ! find_libfuzzer >/dev/null 2>&1; then
  if ((EUID != 0)) || ! command -v apt-get >/dev/null; then
    echo "skipped: clang or its libFuzzer is missing, and an installation needs root and apt-get"
    exit 77
  fi
  apt-get update -qq
  DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends -o DPkg::Lock::Timeout=60 clang libclang-rt-dev </dev/null
fi

# The flags of cargo-fuzz that the stable compiler accepts. With --target, they do not apply to macros and build scripts.
flags=(-Cpasses=sancov-module "-Clink-arg=$(find_libfuzzer)" -Clink-arg=-lstdc++)
flags+=(-Cllvm-args=-sanitizer-coverage-{level=4,inline-8bit-counters,pc-table,trace-compares})
RUSTFLAGS=${flags[*]} CXX=clang++ CXXFLAGS=-fsanitize=fuzzer-no-link cargo build --target "$host"
program=$CARGO_TARGET_DIR/$host/debug/fuzz

cd "$CARGO_TARGET_DIR"
if [[ $1 == --replay ]]; then MILLSTREAM_FUZZ_TARGET=$2 exec "$program" "$input"; fi

targets=("${@:2}")
if ((${#targets[@]} == 0)); then mapfile -t targets < <(basename --multiple seeds/*/); fi
failed=()
for target in "${targets[@]}"; do
  mkdir -p "corpus/$target" findings
  # Long inputs are slow, so they get less of the time.
  if MILLSTREAM_FUZZ_TARGET=$target "$program" "-max_total_time=$1" -max_len=16384 -timeout=60 -entropic_scale_per_exec_time=1 \
    "-dict=seeds/$target.dict" "-artifact_prefix=$PWD/findings/$target-" "corpus/$target" "seeds/$target" >"$target.log" 2>&1; then
    echo "$target: $(grep -aE '^#[0-9]+\s+DONE|^Done' "$target.log" | xargs)"
  else
    tail -n 40 "$target.log" | cut -c -400
    cp --verbose last-input "$PWD/findings/$target-last"
    failed+=("$target")
  fi
done
if ((${#failed[@]} > 0)); then
  echo "failed: ${failed[*]}"
  exit 1
fi
