#!/usr/bin/env bash
# Tests `millstream migrate` with real servers; see usage below. Only what it installs remains, in the user's cache folder.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../../deploy/local/cluster.sh
source "$here/../../../deploy/local/cluster.sh"

usage() {
  cat <<'TEXT'
Usage: node/interop/migrate/run.sh [--quick | --measure] [TEST...]

Migrates from Redis 6.2, 7.0 and 8.8, Valkey and a Redis Cluster to Millstream and back: under load, with TLS and users, with
interruptions, and while nodes fail. The tests read both sides themselves and compare them.

  TEST       runs only the tests whose names contain this text
  --quick    the part for .ci/run, which needs only Redis 8.8
  --measure  prints the rate of a migration beside that of `append --jsonl`, and the pause with a million entries

Needs Python 3.11, openssl, cargo, and micromamba, which downloads the servers. MILLSTREAM_NO_BUILD=1: the release binaries are there
already. MILLSTREAM_NODE and MILLSTREAM_CLI: other programs than those. FIRST_PORT: the first port of the servers.
TEXT
}

mode=all
names=()
for argument; do
  case $argument in
    --quick | --measure) mode=${argument#--} ;;
    -h | --help)
      usage
      exit 0
      ;;
    -*)
      cluster_fail "unknown argument $argument" || usage >&2
      exit 2
      ;;
    *) names+=("$argument") ;;
  esac
done

# Installs version $2 of the server $1 from conda-forge, and exports the path of its program as $3.
install_server() {
  local folder=${XDG_CACHE_HOME:-$HOME/.cache}/millstream/$1-$2
  if [[ ! -f $folder/complete ]]; then
    command -v micromamba >/dev/null || cluster_fail "micromamba is missing, which downloads $1 $2"
    cluster_say "downloading $1 $2"
    rm -rf "$folder"
    micromamba create --yes --quiet --prefix "$folder" --override-channels --channel conda-forge "$1-server=$2" </dev/null >&2
    touch "$folder/complete"
  fi
  export "$3=$folder/bin/$1-server"
}

[[ -n ${SERVERS_REDIS:-} ]] || install_server redis 8.8.0 SERVERS_REDIS
if [[ $mode == all ]]; then
  install_server redis 6.2.6 SERVERS_REDIS_6
  install_server redis 7.0.12 SERVERS_REDIS_7
  install_server valkey 9.1.0 SERVERS_VALKEY
fi
# shellcheck disable=SC2119 # nothing else to build
[[ -n ${MILLSTREAM_NODE:-} && -n ${MILLSTREAM_CLI:-} ]] || cluster_build
export MILLSTREAM_NODE=${MILLSTREAM_NODE:-$(cluster_binary millstream-node)}
export MILLSTREAM_CLI=${MILLSTREAM_CLI:-$(cluster_binary millstream)}
export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=$here/../common

case $mode in
  measure) exec python3 -u "$here/measure.py" ;;
  quick) exec python3 -u "$here/scenarios.py" --quick "${names[@]}" ;;
  all) exec python3 -u "$here/scenarios.py" "${names[@]}" ;;
esac
