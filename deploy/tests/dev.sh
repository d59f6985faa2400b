#!/usr/bin/env bash
# Runs `millstream dev` in the image on Podman, with the commands of docs/guide/chaos.md. An application on the host uses the published ports
# during faults. See common.sh for the variables. Exits with code 77 (skipped) without root or namespaces.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"
require_sandbox
enter_sandbox "$@"

on_failure() { podman logs millstream >"$work/container.log" 2>&1; }

# Starts the container with the options $@ of `millstream dev`.
start_container() {
  podman run --detach --replace --name millstream --network lab --publish 127.0.0.1:7420-7445:7420-7445 --entrypoint millstream millstream \
    dev "$@" >/dev/null
  wait_for dev status
}

dev() { podman exec millstream millstream dev "$@"; }

is_healthy() { millstream --output text cluster health | grep '^healthy: .*members: 3'; }

# Prints the reply of the port $1 on the host to the request $2, and fails without one.
reply() {
  python3 - "$@" <<'PYTHON'
import socket, sys
with socket.create_connection(("127.0.0.1", int(sys.argv[1])), 5) as connection:
    connection.sendall(sys.argv[2].encode() + b"\r\n\r\n")
    print(connection.recv(4096).decode(errors="replace").replace("\r\n", " ") or sys.exit(1))
PYTHON
}

# The Sentinel at the port $1 names the Redis port of the leader, with the host $2.
sentinel_names_leader() {
  local leader
  leader=$(dev status | jq --raw-output '.nodes[] | select(.role == "leader") | .redis')
  [[ -n $leader && $(reply "$1" 'SENTINEL get-master-addr-by-name mymaster') == *" $2 "*" ${leader##*:} "* ]]
}

test_closed_by_default() {
  start_container
  podman exec millstream millstream append checks from=inside >/dev/null
  if reply 7422 PING &>/dev/null; then cluster_fail "without --listen-all, the ports should be closed"; fi
}

test_faults() {
  local fault
  start_container --listen-all
  wait_for is_healthy
  [[ $(reply 7424 $'GET / HTTP/1.1\r\nHost: 127.0.0.1:7424') == 'HTTP/1.1 200 '* ]] || cluster_fail "the console should answer"
  if reply 7423 'GET /metrics HTTP/1.0' &>/dev/null; then cluster_fail "only the ports for clients should be open"; fi
  if millstream dev kill leader &>/dev/null; then cluster_fail "the host should have no control without exec"; fi
  application_start --grpc "$MILLSTREAM_ENDPOINTS" --redis "$(cluster_join 127.0.0.1:74{2,3,4}2)"
  for fault in kill isolate freeze; do
    step "$fault leader"
    dev "$fault" leader >/dev/null
    application_progress
    dev heal >/dev/null
    wait_for is_healthy
    wait_for sentinel_names_leader 7425 127.0.0.1
  done
  application_verdict
}

test_restart() {
  millstream append checks from=host >"$work/id"
  podman stop millstream >/dev/null
  [[ $(podman inspect --format '{{.State.ExitCode}}' millstream) == 0 ]] || cluster_fail "the container should stop cleanly"
  podman start millstream >/dev/null
  wait_for is_healthy
  [[ $(millstream range checks | jq .id) == "$(jq .id "$work/id")" ]] || cluster_fail "the entry should still be there"
}

# As in a CI service, the client is another container. It knows one node, and learns the others.
test_service() {
  local client=(podman run --rm --network lab --entrypoint millstream millstream --endpoints millstream)
  start_container --listen-all --advertise millstream
  wait_for sentinel_names_leader 7425 millstream
  [[ $(reply 7424 $'GET / HTTP/1.1\r\nHost: millstream:7424') == 'HTTP/1.1 200 '* ]] || cluster_fail "the console should know its name"
  [[ $("${client[@]}" cluster status | jq --raw-output 'select(.role) | .address' | sort | xargs) == "$(echo millstream:74{2,3,4}0)" ]] ||
    cluster_fail "the client should reach all nodes by the name of the container"
}

export MILLSTREAM_ENDPOINTS=127.0.0.1:7420,127.0.0.1:7430,127.0.0.1:7440
step "building the image"
build_image
podman network create lab >/dev/null
step "the default addresses"
test_closed_by_default
step "published ports"
test_faults
step "a restart"
test_restart
step "a service for other containers"
test_service
step "a chaos run"
podman run --rm --network none --entrypoint millstream millstream dev chaos --seed 1 --for 5s --report /tmp/timeline.html >"$work/chaos.log" 2>&1
step "passed"
