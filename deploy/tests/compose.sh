#!/usr/bin/env bash
# Runs the image and compose.yaml on Podman, with the commands of the manual. While an application works, it tests a rollout from the
# compose.yaml and the node of the last release, the way back, a killed leader, a lost volume and a lost majority. Then it tests the
# additions to compose.yaml, a restore from the archive, and image.sh.
# See common.sh for the variables. Exits with code 77 (skipped) without root or namespaces.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"
require_sandbox
install_compose
require_old_node
enter_sandbox "$@"

deploy=$CLUSTER_ROOT/deploy
file=$deploy/compose.yaml
image=docker.io/library/millstream
redis=(127.0.0.1:74{2,3,4}2)

on_failure() {
  local n
  podman ps --all
  for n in 1 2 3; do podman logs "millstream-node-$n-1" >"$work/node-$n.log" 2>&1; done
  millstream cluster health
}

compose() { timeout "$patience" docker-compose --file "$file" "$@" </dev/null >>"$work/compose.log" 2>&1; }

# Podman leaves the timing of health checks to systemd, which the sandbox lacks. `up --wait` needs their results.
check_health() {
  local container
  while sleep 1; do
    for container in $(podman ps --quiet --filter health=starting); do podman healthcheck run "$container" || true; done
  done
}

start_engine() {
  configure_podman
  # Podman has the API of Docker, but not that of BuildKit.
  export DOCKER_HOST=unix:///run/podman.sock DOCKER_BUILDKIT=0
  start podman podman system service --time 0 "$DOCKER_HOST"
  wait_for docker-compose ls
  check_health >/dev/null 2>&1 &
}

log_in() {
  compose cp node-1:/etc/millstream/ca.pem "$work"
  compose cp node-1:/etc/millstream/password "$work"
  MILLSTREAM_ENDPOINTS=$(cluster_join 127.0.0.1:74{2,3,4}0)
  export MILLSTREAM_ENDPOINTS MILLSTREAM_TLS_CA=$work/ca.pem MILLSTREAM_USER=admin MILLSTREAM_PASSWORD_FILE=$work/password
  wait_for is_healthy
}

is_healthy() { millstream --output text cluster health | grep '^healthy: .*members: 3'; }

recovers() {
  wait_for is_healthy
  application_progress
}

leader_address() { millstream cluster status | jq --raw-output 'select(.role == "leader") | .address' | grep -m 1 .; }

# Sets `leader` to the service of the leader.
find_leader() {
  local -A services=([127.0.0.1:7420]=node-1 [127.0.0.1:7430]=node-2 [127.0.0.1:7440]=node-3)
  wait_for leader_address
  leader=${services[$(<"$work/wait.log")]}
}

# A client with another user id gets the CA, and nothing else.
check_other_container() {
  local client=(podman run --rm --user 1000:1000 --network millstream_default --volume millstream_ca:/ca:ro)
  [[ $("${client[@]}" --entrypoint sh millstream-setup -c 'echo /ca/*') == /ca/ca.pem ]] || cluster_fail "the volume should have only ca.pem"
  "${client[@]}" --env MILLSTREAM_USER --env "MILLSTREAM_PASSWORD=$(<"$work/password")" --entrypoint millstream millstream \
    --endpoints node-1,node-2,node-3 --tls-ca /ca/ca.pem append checks from=container >/dev/null
}

# Gives one node after the other the image with the tag $1.
roll_out() {
  local service
  docker tag "$image:$1" $image
  for service in node-{1,2,3}; do
    wait_for compose exec "$service" millstream cluster health
    compose up --detach --wait --no-deps "$service"
    [[ $(docker inspect --format '{{.Image}}' "millstream-$service-1") == "$(docker inspect --format '{{.Id}}' "$image:$1")" ]] ||
      cluster_fail "$service should have the image $1"
    recovers
  done
}

upgrade_unfinished_is() {
  local host
  host=$(docker inspect --format '{{.NetworkSettings.Networks.millstream_default.IPAddress}}' millstream-node-1-1)
  compose cp node-1:/etc/millstream/metrics-token "$work/metrics-token"
  has_metric "$host" "$(<"$work/metrics-token")" upgrade_unfinished "$1"
}

test_rollout() {
  export MILLSTREAM_MANUAL_UPGRADE=true
  compose up setup
  roll_out new
  wait_for upgrade_unfinished_is 1.0
  roll_out previous
  roll_out new
  wait_for compose exec node-1 millstream cluster finish-upgrade
  wait_for upgrade_unfinished_is 0.0
  [[ $(millstream cluster status | jq .node | sort | xargs) == "1 2 3" ]] || cluster_fail "the nodes should keep their ids"
  check_other_container
}

test_killed_leader() {
  find_leader
  compose kill "$leader"
  application_progress
  compose up --detach --wait "$leader"
  recovers
}

lose_volumes() {
  compose kill "$@"
  compose rm --stop --force "$@"
  docker volume rm "${@/#/millstream_}" >/dev/null
}

test_lost_volume() {
  find_leader
  lose_volumes "$leader"
  application_progress
  compose up --detach --wait "$leader"
  recovers
}

has_asked() { podman logs millstream-node-1-1 2>&1 | grep 'asking the other initial members'; }
lead_with_node_3() { millstream cluster transfer "$(millstream cluster status | jq 'select(.address == "127.0.0.1:7440") | .node')"; }

test_lost_majority() {
  # Only the leader is sure to have each acknowledged write.
  wait_for lead_with_node_3
  lose_volumes node-1 node-2

  # The worst case: the empty nodes start while the survivor is down. The timeout is longer than any of their waits for it.
  compose stop node-3
  compose up --detach node-1 node-2
  wait_for has_asked
  if millstream --timeout 12s append checks from=nowhere 2>/dev/null; then cluster_fail "the empty nodes have formed a cluster"; fi

  # docs/operations/containers.md.
  compose down
  compose run --rm --no-deps node-3 backup /backups/last.backup
  docker volume rm --force millstream_node-1 millstream_node-2 >/dev/null
  compose run --rm --no-deps node-1 restore /backups/last.backup --node-id 1
  compose up --detach --wait node-1 node-2
  wait_for millstream cluster release
  application_progress
  docker volume rm millstream_node-3 >/dev/null
  compose up --detach --wait node-3
  recovers
}

check_redis_addresses() { MILLSTREAM_PASSWORD=$(<"$work/password") python3 "$deploy/redis_addresses.py" "$work/ca.pem" "$@"; }

test_first_start() {
  unset MILLSTREAM_MANUAL_UPGRADE
  compose down --volumes
  compose up --detach --wait
  log_in
  if env -u MILLSTREAM_USER -u MILLSTREAM_PASSWORD_FILE millstream append checks from=stranger 2>/dev/null; then
    cluster_fail "a client without a password can write"
  fi
  check_other_container
  check_redis_addresses mymaster "${redis[@]}"
  [[ $(docker ps --format '{{.Ports}}') != *7424* ]] || cluster_fail "the console should be off by default"
  [[ $(http_append "$work/ca.pem" 127.0.0.1:7420 "$(<"$work/password")") == 415 ]] || cluster_fail "the HTTP API should be off by default"
  compose exec node-1 millstream backup /backups/checks.backup
  compose exec node-1 millstream archive verify /backups/checks.backup
}

test_additions() {
  MILLSTREAM_SENTINEL_NAME=streams MILLSTREAM_CONSOLE_HOST=streams.example.net MILLSTREAM_HTTP_API=true \
    compose --file "$deploy/compose.network.yaml" --file "$deploy/compose.console.yaml" --file "$deploy/compose.archive.yaml" up --detach --wait
  wait_for check_redis_addresses streams "${redis[@]}" --expect node-{1,2,3}:7379
  python3 "$deploy/check_console.py" "$work/ca.pem" 127.0.0.1:74{2,3,4}4 --host streams.example.net
  wait_for is_healthy
  check_http_append "$work/ca.pem" 127.0.0.1:7420 "$(<"$work/password")"
  [[ $(docker ps --format '{{.Ports}}' | grep -o '[^ ]*->7424' | cut -d : -f 1 | sort -u) == 127.0.0.1 ]] ||
    cluster_fail "the console should be published on loopback only"
}

# docs/operations/restore.md.
test_restore() {
  wait_for millstream archive verify
  millstream range checks >"$work/before"
  compose down
  docker volume rm millstream_node-{1,2,3} >/dev/null
  MILLSTREAM_RESTORE=latest compose --file "$deploy/compose.archive.yaml" up --detach --wait
  wait_for is_healthy
  millstream range checks | cmp - "$work/before" || cluster_fail "the restored cluster has other entries"
  millstream append checks from=restored >/dev/null
  compose down
}

test_saved_image() {
  local version
  version=$(millstream --version)
  "$deploy/image.sh" "$work/image" >"$work/image.log" 2>&1
  (cd "$work/image" && sha256sum --check --quiet ./*.sha256)
  docker rmi --force "millstream:${version##* }" >/dev/null
  # Podman 4.3 cannot load a compressed file.
  gzip --decompress --stdout "$work"/image/*.tar.gz | docker load --quiet >/dev/null
  docker run --rm --pull never --network none "millstream:${version##* }" --version
}

step "building the image"
start_engine
import_base_image >/dev/null
compose build
load_packaged_image $image
build_previous_image $image
docker tag $image $image:new
docker tag $image:previous $image
step "starting with the compose.yaml of the last release"
git -C "$CLUSTER_ROOT" show 88f81133:deploy/compose.yaml >"$work/previous.yaml"
file=$work/previous.yaml compose up --detach --wait
log_in
application_start --grpc "$MILLSTREAM_ENDPOINTS" --redis "$(cluster_join "${redis[@]}")" --tls-ca "$work/ca.pem" --user admin \
  --password-file "$work/password"
step "an upgrade, the way back, and a finished upgrade"
test_rollout
step "a killed leader"
test_killed_leader
step "a lost volume"
test_lost_volume
step "a lost majority"
test_lost_majority
application_verdict
step "a first start"
test_first_start
step "the addresses for containers, the console, the HTTP API and the archive"
test_additions
step "a restore from the archive"
test_restore
step "the saved image"
test_saved_image
step "passed"
