#!/usr/bin/env bash
# Measures the four libraries with their defaults, beside the usual Redis client of each language; see usage below.
set -euo pipefail
export LC_ALL=C

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"
# shellcheck source=SCRIPTDIR/builds.sh
source "$here/builds.sh"

usage() {
  cat <<'TEXT'
Usage: deploy/bench/libraries.sh [--languages LIST] [--cases LIST] [--sizes LIST] [--seconds N] [--other-checkout DIR --other-node FILE]

Measures each library with its defaults on three nodes, and the same work with the usual Redis client of its language on the same nodes.
Their data is in TMPDIR, by default /var/tmp. Prints Markdown, and fails if a load does. A client that cannot be installed is skipped.
deploy/bench/README.md has the method.

Builds the program for Rust with CLUSTER_PROFILE, and the node unless MILLSTREAM_NODE names one or MILLSTREAM_NO_BUILD=1. The nodes inherit
the environment, such as MILLSTREAM_ENGINE. A list has commas.

  --languages LIST      `python` is the blocking interface [rust,python,asyncio,node,go]
  --cases LIST          [append,producer,producer-keys,worker-1,worker-100,worker-batch,worker-bulk,tail]
  --sizes LIST          the bytes of an entry, below a million [100,1000,64000]
  --seconds N           the measured time of a cell, such as 0.5 [1]
  --other-checkout DIR  also measures the libraries of this checkout,
  --other-node FILE     on three nodes of this program
TEXT
}

languages=rust,python,asyncio,node,go cases=append,producer,producer-keys,worker-1,worker-100,worker-batch,worker-bulk,tail
sizes=100,1000,64000 seconds=1 other_checkout='' other_node=''
all_languages=${languages//,/|} all_cases=${cases//,/|}
while (($# > 0)); do
  case $1 in
    --languages | --cases | --sizes | --seconds | --other-checkout | --other-node)
      (($# > 1)) || servers_fail "$1 needs a value" || exit 2
      name=${1#--}
      printf -v "${name/-/_}" %s "$2"
      shift
      ;;
    -h | --help) usage && exit ;;
    *) usage >&2 && exit 2 ;;
  esac
  shift
done
[[ $languages, =~ ^(($all_languages),)+$ && $cases, =~ ^(($all_cases),)+$ && $sizes, =~ ^([1-9][0-9]{0,5},)+$ &&
  $seconds =~ ^[0-9]{1,3}(\.[0-9]+)?$ && $seconds == *[1-9]* ]] || { usage >&2 && exit 2; }
choose_builds "$other_checkout" "$other_node" || exit 2

# Each install_for_ function gets a build. It creates the program $work/LANGUAGE, and $work/LANGUAGE-redis for the Redis client.

# Creates the program $1, which runs the command in the other arguments.
write_program() {
  printf '#!/usr/bin/env bash\nexec %s "$@"\n' "${*:2}" >"$work/$1"
  chmod +x "$work/$1"
}

# Whether the library of the build $1 has handlers for many entries, in its folder $2. If not, marks the programs in the other arguments.
has_bulk() {
  local program
  if grep -rqE '(Consume|consume)Bulk|_bulk|bulk[:=]' "${checkouts[$1]}/client/$2"; then return; fi
  for program in "${@:3}"; do touch "$SERVERS_DIR/.$1/$program-lacks-worker-bulk"; done
  return 1
}

# With --workspace, the dependencies have the same features as in the other builds, and are not compiled again.
install_for_rust() {
  local workspace=$CLUSTER_ROOT program version
  program=$(cluster_binary examples/libraries)
  if [[ $1 == other ]]; then
    # This workspace with the other library. Its own version keeps its crates apart from ours in the target folder.
    workspace=$work/workspace
    mkdir "$workspace"
    git -C "$CLUSTER_ROOT" ls-files -z | tar --create --directory="$CLUSTER_ROOT" --null --files-from=- | tar --extract -C "$workspace"
    rm -r "$workspace"/{proto,client/{src,Cargo.toml}}
    tar --create --directory="${checkouts[other]}" proto client/{src,Cargo.toml} | tar --extract -C "$workspace"
    version=$(cd "$workspace" && find proto client/src -type f | sort | xargs cat | cksum | cut -d ' ' -f 1)
    sed -i "s/^version = .*/version = \"0.0.$version\"/" "$workspace/Cargo.toml"
  fi
  (cd "$workspace" && cargo build --profile "$CLUSTER_PROFILE" --target-dir "${program%/*/examples/*}" --workspace --example libraries)
  cp "$program" "$work/rust-load"
  has_bulk "$1" src rust || true
  write_program rust "${work@Q}/rust-load" millstream
  write_program rust-redis "${work@Q}/rust-load" redis
}

install_for_python() {
  # shellcheck source=SCRIPTDIR/../../client/python/tools.sh
  source "$CLUSTER_ROOT/client/python/tools.sh"
  use_python requirements.txt ../../deploy/bench/libraries/requirements.txt
  local command="env PYTHONPATH=${checkouts[$1]@Q}/client/python/src ${python@Q} -B ${here@Q}/libraries/load.py"
  has_bulk "$1" python/src python asyncio || true
  write_program python "$command" blocking
  write_program asyncio "$command" asyncio
  write_program python-redis "$command" redis
}

install_for_node() {
  [[ -d $work/node_modules ]] || install_node_library "$1"
  cp "$here/libraries/load.mjs" "$work"
  has_bulk "$1" node/src node || true
  write_program node node "${work@Q}/load.mjs" millstream
  write_program node-redis node "${work@Q}/load.mjs" redis
}

install_for_go() {
  local programs=$work work=$work/.go folder files=("$here"/libraries/go/{main,millstream}.go)
  # shellcheck source=SCRIPTDIR/../../client/go/tools.sh
  source "${checkouts[$1]}/client/go/tools.sh"
  can_install_compilers || servers_fail "Go needs micromamba and Debian 12 or newer"
  stage_go_module
  if has_bulk "$1" go go; then files+=("$here/libraries/go/millstream_bulk.go"); fi
  go build -o "$programs/go" "${files[@]}"
  [[ $1 == this ]] || return 0
  # Only Debian unstable has go-redis 9.
  unpack_debian sid golang-github-{redis-go-redis,cespare-xxhash-v2,dgryski-go-rendezvous}-dev
  # Debian has no folder v9. Go finds the package all the same, for a program in GOPATH that has a go.mod.
  mkdir "$work/go/src/load"
  cp "$here"/libraries/go/{main,redis}.go "$work/go/src/load"
  echo 'module load' >"$work/go/src/load/go.mod"
  GOPATH=$GOPATH:$folder/usr/share/gocode go build -o "$programs/go-redis" load
}

create_servers_dir "${TMPDIR:-/var/tmp}"
servers_find_redis
servers_build
install_node_library this
for build in "${builds[@]}"; do
  work=$SERVERS_DIR/.$build
  mkdir -p "$work"
  for language in ${languages//,/ }; do
    # In a background job, a failed command ends the function. Within a condition, it would not.
    case $language in
      rust) install_for_rust "$build" ;;
      python | asyncio) install_for_python "$build" ;;
      node) install_for_node "$build" ;;
      go) install_for_go "$build" ;;
    esac </dev/null >&2 &
    wait $! || servers_say "a client for $language cannot be installed, and is skipped"
  done
done

# The scrub reads all stored data at a fixed rate, also in the cluster that waits for its turn.
export MILLSTREAM_SCRUB_BYTES=${MILLSTREAM_SCRUB_BYTES:-0}
clusters=()
for build in "${builds[@]}"; do
  start_build "$build"
  clusters+=("$SERVERS_DIR/.$build" "$endpoints" "$address" "$(cluster_join "${pids[@]}")")
done
cp -r "$here"/{meters.mjs,libraries} "$SERVERS_DIR/.this"
node "$SERVERS_DIR/.this/libraries/cells.mjs" "$languages" "$cases" "$sizes" "$seconds" "${clusters[@]}" &
SERVERS_PIDS+=("$!")
status=0
wait $! || status=1
unset 'SERVERS_PIDS[-1]'
printf '\n%s s for each cell, %d cores for all processes, load %s.\n' "$seconds" "$(nproc)" "$(cut -d ' ' -f 2 /proc/loadavg)"
exit "$status"
