#!/usr/bin/env bash
# Runs one scenario in each language: 10,000 orders with retries and dead letters, while the leader is killed, frozen, cut off,
# replaced by a transfer, and stopped. Prints the longest append during each fault. The languages run at the same time, so select
# one to measure it. Further tests put the programs behind one address, and switch them to another site.
#
# Usage: node/interop/languages/run.sh [PART...] [--clients=LIST] [--rows=LIST]     default: all parts
#   rust, python, typescript, go   the libraries; Go with the race detector
#   java, node                  the examples with generated stubs and proto/service_config.json
#   c-core                      the same with grpcio
#   proto                       code generation with protoc and buf; the methods of the service config
#   protocol                    gzip, the reason trailer, and the requests in docs/guide/grpc.md
#   secure                      grpcio and grpc-js with TLS and a user; sessions and error details with plain stubs
#   abilities                   each cell of the table in docs/reference/libraries.md; --clients selects libraries
#   contract                    docs/reference/workers.md and docs/guide/networks.md with six clients; prints a table
#     --clients=LIST            some of rust,python,node,go,cli,stubs
#     --rows=LIST               some rows of that table, such as killed,nginx
#
# go, java, proto, abilities and contract need micromamba and Debian 12 or newer. Elsewhere they are skipped, and the exit code is 77.
set -euo pipefail

suite=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
parts=(rust python typescript go java node c-core proto protocol secure abilities contract)
selected=() clients=rust,python,node,go,cli,stubs rows=
usage() { sed -n '2,/^set /s/^# \?//p' "${BASH_SOURCE[0]}"; }
for part; do
  if [[ $part == -h || $part == --help ]]; then
    usage
    exit
  elif [[ $part =~ ^--clients=((rust|python|node|go|cli|stubs)(,|$))+$ ]]; then
    clients=${part#*=}
  elif [[ $part == --rows=* ]]; then
    rows=${part#*=}
  elif ! grep --quiet --line-regexp --fixed-strings -- "$part" <(printf '%s\n' "${parts[@]}"); then
    printf 'error: unknown part %s; there are %s\n' "$part" "${parts[*]}" >&2
    exit 2
  else
    selected+=("$part")
  fi
done
((${#selected[@]} == 0)) || mapfile -t parts < <(printf '%s\n' "${selected[@]}" | sort -u)

here=$suite/../redis
# shellcheck source=SCRIPTDIR/../../../deploy/local/cluster.sh
source "$suite/../../../deploy/local/cluster.sh"
# shellcheck source=SCRIPTDIR/../../../.ci/checks/tools.sh
source "$CLUSTER_ROOT/.ci/checks/tools.sh"
# shellcheck source=SCRIPTDIR/../redis/install.sh
source "$here/install.sh"
# shellcheck source=SCRIPTDIR/../../../client/node/tools.sh
source "$CLUSTER_ROOT/client/node/tools.sh"
# shellcheck source=SCRIPTDIR/../../../client/python/tools.sh
source "$CLUSTER_ROOT/client/python/tools.sh"
# shellcheck source=SCRIPTDIR/install.sh
source "$suite/install.sh"
# shellcheck source=SCRIPTDIR/../../../client/go/tools.sh
source "$CLUSTER_ROOT/client/go/tools.sh"

work=$(mktemp -d)
tests_pid=
# shellcheck disable=SC2317,SC2329 # called by the trap
clean_up() {
  local status=$?
  trap - EXIT
  trap '' INT TERM
  # `timeout` leads a process group, which contains the programs and `millstream dev`, whose nodes end with it.
  [[ -z $tests_pid ]] || kill -KILL -- "-$tests_pid" 2>/dev/null || true
  if ((status != 0 && status != 77)); then tail -n 10 "$work"/*/{,nodes/}*.log >&2 2>/dev/null || true; fi
  rm -rf "$work"
  exit "$status"
}
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# Installs and builds the part $1. For a language, sets the array `command` to its program.
prepare() {
  local examples=$CLUSTER_ROOT/client/examples
  case $1 in
    rust) command=("$(cluster_binary examples/order_scenario)") ;;
    python) command=("$python" "$suite/programs/with_library.py") ;;
    c-core) command=("$python" "$suite/programs/with_c_core.py") ;;
    typescript)
      [[ -d $work/typescript ]] || install_node_package "$work/typescript"
      cp "$suite/programs/with_library.mjs" "$work/typescript"
      command=(node "$work/typescript/with_library.mjs")
      ;;
    node)
      mkdir -p "$work/client/examples"
      node_copy "$examples/consume-node" "$work/client/examples/node"
      command=(node "$work/client/examples/node/main.mjs")
      ;;
    go)
      build_go_program
      command=("$work/with_go")
      ;;
    java)
      install_protoc
      install_java
      "$examples/consume-java/build.sh" "$work/java"
      command=(java -cp "$work/java:$work/java/lib/*" Main)
      ;;
    secure)
      # The example has the packages that the program needs.
      node_copy "$examples/consume-node" "$work/secure"
      cp "$suite/programs/with_tls.mjs" "$work/secure"
      ;;
    proto)
      install_protoc
      install_go
      install_java
      install_node_tools
      ;;
    abilities) prepare_abilities ;;
    contract) prepare_contract ;;
  esac
}

build_go_program() (
  [[ ! -f $work/with_go ]] || exit 0
  stage_go_module
  use_race_detector
  cp -r "$suite/programs/with_go" "$work/go/src"
  cd "$work/go/src/with_go"
  go build -o "$work/with_go"
  # The part `proto` generates a module of the same name.
  rm -rf "$work/go/src/millstream"
)

# Writes the command of each library to $work/abilities-LIBRARY.words.
prepare_abilities() {
  if [[ $clients == *rust* ]]; then printf '%s\n' "$(cluster_binary examples/order_scenario)" abilities >"$work/abilities-rust.words"; fi
  if [[ $clients == *python* ]]; then printf '%s\n' "$python" "$suite/programs/abilities.py" >"$work/abilities-python.words"; fi
  if [[ $clients == *node* ]]; then
    cp -r "$suite/programs/abilities-node" "$work"
    install_node_package "$work/abilities-node"
    printf '%s\n' node "$work/abilities-node/main.mjs" >"$work/abilities-node.words"
  fi
  if [[ $clients == *go* ]]; then
    build_go_program
    printf '%s\n' "$work/with_go" abilities >"$work/abilities-go.words"
  fi
}

# Installs the proxies and the workers of 0.5.0, and writes the command of each client to $work/contract-CLIENT.words.
prepare_contract() {
  local programs=$suite/contract/programs old=$work/0.5.0
  install_proxies
  mkdir "$old"
  git -C "$CLUSTER_ROOT" archive d0dfd138 proto client/{python/src,examples/consume-node} client/interop/languages/programs |
    tar --extract --directory="$old"
  node_copy "$old/client/examples/consume-node" "$old/client/examples/node"
  if [[ $clients == *node* ]]; then
    [[ -d $work/typescript ]] || install_node_package "$work/typescript"
    cp "$programs/with_node.mjs" "$work/typescript"
  fi
  if [[ $clients == *go* ]]; then build_go_program; fi
  printf '%s\n' "$work/with_go" contract >"$work/contract-go.words"
  printf '%s\n' "$(cluster_binary examples/order_scenario)" contract >"$work/contract-rust.words"
  printf '%s\n' "$python" "$programs/with_python.py" >"$work/contract-python.words"
  printf '%s\n' node "$work/typescript/with_node.mjs" >"$work/contract-node.words"
  printf '%s\n' sh "$programs/with_cli.sh" >"$work/contract-cli.words"
  printf '%s\n' "$python" "$programs/with_stubs.py" >"$work/contract-stubs.words"
}

# Runs Python with these arguments. After a failure, the script goes on, and ends with 1.
run_tests() {
  GORACE=halt_on_error=1 LANGUAGES_WORK=$work MILLSTREAM_NODE=$(cluster_binary millstream-node) MILLSTREAM_CLI=$(cluster_binary millstream) \
    PYTHONDONTWRITEBYTECODE=1 PATH=$(cluster_binary ''):$PATH \
    PYTHONPATH=$suite:$suite/../common:$suite/../failover:$work/python-package \
    timeout 900 "$python" -W ignore::ResourceWarning "$@" </dev/null &
  tests_pid=$!
  wait "$tests_pid" || result=1
  kill -KILL -- "-$tests_pid" 2>/dev/null || true
  tests_pid=
}

cluster_build --example order_scenario
require_node
cat "$CLUSTER_ROOT/client/python/requirements.txt" "$suite/requirements-abilities.txt" \
  <(grep '^redis=' "$suite/../failover/requirements.txt") >"$work/requirements.txt"
python_install "$work/requirements.txt"
python=$python_folder/bin/python
# The library has only the messages. Some tests also need the stubs that a user would generate.
cp -r "$python_package/src" "$work/python-package"
generate_python_stubs "$work/python-package" --grpc_python_out="$work/python-package"
# The copies of the examples find the .proto files three folders above their own.
ln -s "$CLUSTER_ROOT/proto" "$work/proto"

tests=(test_checker)
result=0 has_contract=false
for part in "${parts[@]}"; do
  if [[ $part =~ ^(go|java|proto|abilities|contract)$ ]] && ! can_install_compilers; then
    cluster_say "skipped: $part, which needs micromamba and Debian 12 or newer"
    result=77
    continue
  fi
  command=()
  prepare "$part"
  if ((${#command[@]} > 0)); then
    printf '%s\n' "${command[@]}" >"$work/$part.command"
  elif [[ $part == contract ]]; then
    has_contract=true
  else
    tests+=("test_$part")
  fi
done
if compgen -G "$work/*.command" >/dev/null; then tests+=(test_examples test_moves test_scenario); fi

run_tests -m unittest --verbose "${tests[@]}"
if $has_contract; then run_tests "$suite/contract/suite.py" --clients="$clients" --rows="$rows"; fi
exit "$result"
