#!/usr/bin/env bash
# Starts the nodes of compose.yaml, kills the container of the leader while a client writes, and checks that the others go
# on and that no acknowledged entry is lost. A Docker engine of its own runs in namespaces, and ends with this script.
#
# Needs Linux, python3 and root. If Docker is missing, apt-get and micromamba download it to the user's cache folder. Without
# these, the exit code is 77, which means skipped.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/local/cluster.sh
source "$here/local/cluster.sh"
CLUSTER_PROFILE=dist # as in the Containerfile
tools=${XDG_CACHE_HOME:-$HOME/.cache}/millstream/docker
# Without this, the first process of a namespace ignores signals.
trap 'exit 143' INT TERM

skip() {
  cluster_say "skipped: $*"
  exit 77
}

# The packages are unpacked, not installed: they would start a service.
download() {
  rm -rf "$tools" &&
    mkdir -p "$tools/packages/partial" "$tools/usr/lib/docker/cli-plugins" &&
    apt-get update -qq &&
    apt-get install --reinstall -qq -y --no-install-recommends --download-only \
      -o DPkg::Lock::Timeout=60 -o Dir::Cache::archives="$tools/packages" docker.io iproute2 &&
    find "$tools/packages" -name '*.deb' -exec dpkg -x {} "$tools" \; &&
    ln -s xtables-nft-multi "$tools/usr/sbin/iptables" &&
    micromamba create -q -y -p "$tools/compose" -c conda-forge docker-compose &&
    ln "$tools/compose/bin/docker-compose" "$tools/usr/lib/docker/cli-plugins/" &&
    rm -r "$tools/packages" &&
    touch "$tools/complete"
}

start_engine() {
  local deadline=$((SECONDS + 20))
  if [[ -f $tools/complete ]]; then mount -t overlay -o "lowerdir=$tools/usr:/usr" overlay /usr; fi
  # For the images, too. Another engine has its sockets there.
  mount -t tmpfs tmpfs /run
  ip link set lo up
  dockerd --data-root /run/images </dev/null >"$work/dockerd.log" 2>&1 &
  until docker version >/dev/null 2>&1; do
    ((SECONDS < deadline)) || cluster_fail "the Docker engine does not start: $(tail -n 1 "$work/dockerd.log")"
    sleep 0.2
  done
}

# An image whose `cargo` copies the built programs takes the place of the base image.
import_base() {
  local base=$work/base programs=(/usr/bin/{bash,cp,env,grep,install,mkdir,rm,sh,sort,strip,xargs})
  install -D -t "$base/dist" "$(cluster_binary millstream-node)" "$(cluster_binary millstream)"
  { echo /usr/bin/ldd && ldd "${programs[@]}" && ldd "$base/dist/millstream-node"; } |
    grep -o '/[^ :]*' | sort -u | xargs cp -L --parents -t "$base"
  printf '#!/bin/sh\ninstall -D -t target/dist /dist/*\n' | install /dev/stdin "$base/usr/bin/cargo"
  install -D /dev/null "$base/etc/ssl/certs/ca-certificates.crt"
  mkdir "$base/tmp"
  ln -s usr/bin "$base/bin"
  tar -c -C "$base" . | docker import - docker.io/library/rust:1.95-bookworm >/dev/null
}

compose() { timeout 100 docker compose -f "$here/compose.yaml" "$@" </dev/null >>"$work/compose.log" 2>&1; }
millstream() { timeout 30 "$(cluster_binary millstream)" "$@" </dev/null; }

# Appends entries, and writes down the time and the id of each that is acknowledged.
write() {
  local line
  while [[ ! -e $work/stop ]]; do
    line=$(millstream append orders customer=Ada 2>>"$work/client.log") || continue
    printf '%s %s\n' "$EPOCHREALTIME" "$(cluster_field id <<<"$line")" >>"$work/acknowledged"
  done
}

await_writes() {
  local deadline=$((SECONDS + 30)) lines
  lines=$(($(wc -l <"$work/acknowledged") + 20))
  while (($(wc -l <"$work/acknowledged") < lines)); do
    ((SECONDS < deadline)) || cluster_fail "the cluster acknowledges no entries"
    sleep 0.1
  done
}

check_redis_addresses() { MILLSTREAM_PASSWORD=$(<"$work/password") python3 "$here/redis_addresses.py" "$work/ca.pem" "$@"; }

check_saved_image() {
  local version
  version=$(millstream --version)
  "$here/image.sh" "$work/image" 2>"$work/image.log"
  (cd "$work/image" && sha256sum --check --quiet ./*.sha256)
  docker rmi "millstream:${version##* }" >>"$work/image.log"
  docker load --quiet --input "$work"/image/*.tar.gz
  docker run --rm --pull never --network none "millstream:${version##* }" --version
}

# The steps of docs/operations/archive.md.
check_restore() {
  millstream range orders >"$work/before"
  compose down
  docker volume rm millstream_node-{1,2,3} >/dev/null
  MILLSTREAM_RESTORE=latest compose -f "$here/compose.archive.yaml" up --detach --wait
  millstream range orders | cmp - "$work/before" || cluster_fail "the restored cluster has other entries"
  millstream append orders customer=Ada >/dev/null
  (($(millstream cluster status | grep -cE '"role":"(leader|follower)"') == 3)) || cluster_fail "all restored nodes should vote"
}

run_test() {
  local file leader writer lost
  start_engine
  import_base
  compose up --detach --wait
  docker images --format '{{.Repository}}: {{.Size}}' 'millstream*'

  for file in ca.pem password; do compose cp "node-1:/etc/millstream/$file" "$work"; done
  MILLSTREAM_ENDPOINTS=$(cluster_join 127.0.0.1:74{2,3,4}0) # as in compose.yaml
  export MILLSTREAM_ENDPOINTS MILLSTREAM_TLS_CA=$work/ca.pem
  ! millstream append orders customer=Eve 2>/dev/null || cluster_fail "a client without a password can write"
  export MILLSTREAM_USER=admin MILLSTREAM_PASSWORD_FILE=$work/password

  : >"$work/acknowledged"
  write &
  writer=$!
  await_writes
  leader=$(cluster_leader)
  cluster_say "killing node $leader, the leader"
  compose kill "node-$leader"
  await_writes
  compose up --detach --wait
  await_writes
  touch "$work/stop"
  wait "$writer"

  millstream range orders | grep -o '"id":"[^"]*' | cut -d '"' -f 4 | sort >"$work/stored"
  lost=$(cut -d ' ' -f 2 "$work/acknowledged" | sort | comm -23 - "$work/stored")
  [[ -z $lost ]] || cluster_fail "acknowledged entries are lost: $lost"
  awk '{ gap = $1 - last; if (NR > 1 && gap > longest) longest = gap; last = $1 }
        END { printf "all %d acknowledged entries are there; longest time without one: %.1f s\n", NR, longest }' "$work/acknowledged"

  local redis=(127.0.0.1:74{2,3,4}2)
  check_redis_addresses mymaster "${redis[@]}"
  [[ $(docker ps --format '{{.Ports}}') != *7424* ]] || cluster_fail "the console should be off by default"
  MILLSTREAM_SENTINEL_NAME=streams MILLSTREAM_CONSOLE_HOST=streams.example.net \
    compose -f "$here/compose.network.yaml" -f "$here/compose.console.yaml" up --detach --wait
  check_redis_addresses streams "${redis[@]}" --expect node-{1,2,3}:7379
  python3 "$here/check_console.py" "$work/ca.pem" 127.0.0.1:74{2,3,4}4 --host streams.example.net
  [[ $(docker ps --format '{{.Ports}}' | grep -o '[^ ]*->7424' | cut -d : -f 1 | sort -u) == 127.0.0.1 ]] ||
    cluster_fail "the console should be published on loopback only"

  compose -f "$here/compose.archive.yaml" up --detach --wait
  local deadline=$((SECONDS + 30))
  until millstream archive verify 2>>"$work/client.log"; do
    ((SECONDS < deadline)) || cluster_fail "the archive cannot be restored"
    sleep 0.5
  done
  check_restore
  compose down
  check_saved_image
}

# The second part, in the namespaces.
if [[ ${1:-} == --in-namespaces ]]; then
  work=$2
  run_test
  exit
fi

((EUID == 0)) || skip "Docker needs root"
unshare --mount --net --pid --fork true 2>/dev/null || skip "this machine permits no namespaces"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
if [[ ! -f $tools/complete ]] && ! { command -v dockerd && docker compose version; } >/dev/null 2>&1; then
  { command -v apt-get && command -v micromamba; } >/dev/null || skip "Docker is missing"
  download >"$work/download.log" 2>&1 || cluster_fail "Docker cannot be downloaded: $(tail -n 1 "$work/download.log")"
fi
# shellcheck disable=SC2119 # there is nothing to build besides
cluster_build
unshare --mount --net --pid --fork --kill-child --mount-proc "$here/compose-test.sh" --in-namespaces "$work" || {
  tail -n 30 "$work"/*.log >&2
  exit 1
}
