# shellcheck shell=bash
# What the deployment tests share. A test calls require_sandbox, installs its own tools, and calls enter_sandbox.
#
# MILLSTREAM_PROGRAMS: a folder with millstream and millstream-node. By default they are built, unless MILLSTREAM_NO_BUILD=1.
# MILLSTREAM_PACKAGES: a folder with the files of a release. Its image and its Debian package replace those that a test builds.
# MILLSTREAM_OLD_NODE: the node of the last release. By default, .ci/old-node builds it.
# MILLSTREAM_PATIENCE: how many seconds a test waits for an event. The default is 120.

tests=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../local/cluster.sh
source "$tests/../local/cluster.sh"
# shellcheck source=SCRIPTDIR/../../client/python/tools.sh
source "$tests/../../client/python/tools.sh"
# shellcheck source=SCRIPTDIR/install.sh
source "$tests/install.sh"
# shellcheck source=SCRIPTDIR/image.sh
source "$tests/image.sh"

patience=${MILLSTREAM_PATIENCE:-120}
release_files=${MILLSTREAM_PACKAGES:-}

require_sandbox() {
  local missing=
  if ((EUID != 0)); then
    missing="this needs root"
  elif ! unshare --net --mount --pid --cgroup --fork true 2>/dev/null; then
    missing="this machine permits no namespaces"
  fi
  [[ -n $missing ]] || return 0
  cluster_say "skipped: $missing"
  exit 77
}

# Runs the calling script again in a sandbox, with the arguments $@, and exits with its status. In that second run, it returns, and sets
# `work` to a temporary folder and `programs` to the folder of the programs. After a failure it calls on_failure, if the test has that
# function, and prints the end of each log in `work`.
enter_sandbox() {
  use_python requirements.txt ../../deploy/tests/requirements.txt
  if [[ -n ${MILLSTREAM_SANDBOX:-} ]]; then
    work=$MILLSTREAM_SANDBOX programs=$MILLSTREAM_SANDBOX/programs
    # The settings of the user must not reach the programs under test.
    unset "${!MILLSTREAM_@}" {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
    export XDG_CACHE_HOME=${cache%/*} HOME=$work PATH=$programs:$PATH
    # A failure can occur in a block whose output goes to a log.
    exec {report}>&2
    trap report_failure EXIT
    set -E
    trap 'failed_at=$(call_stack)' ERR
    return
  fi
  if [[ -z ${MILLSTREAM_PROGRAMS:-} ]]; then
    # shellcheck disable=SC2119 # nothing else to build
    cluster_build
    MILLSTREAM_PROGRAMS=$(dirname "$(cluster_binary millstream)")
  fi
  install_packages
  work=$(mktemp -d)
  trap leave_sandbox EXIT
  trap 'exit 129' HUP
  trap 'exit 130' INT
  trap 'exit 143' TERM
  install -D --strip -t "$work/programs" "$MILLSTREAM_PROGRAMS"/millstream{,-node}
  MILLSTREAM_SANDBOX=$work setpriv --pdeathsig TERM "$tests/sandbox.sh" "$work/sandbox" "$BASH" "$0" "$@" </dev/null &
  wait $!
  exit
}

# Sets `old_node` to the node of the last release. Call it before enter_sandbox, because a build needs the network.
require_old_node() {
  old_node=$("$CLUSTER_ROOT/.ci/old-node")
  export MILLSTREAM_OLD_NODE=$old_node
}

# Prints the metrics of the node at the host $1, with the token $2.
metrics_of() {
  "$python" - "$@" <<'PYTHON'
import sys
from urllib.request import Request, urlopen

request = Request(f"http://{sys.argv[1]}:7480/metrics", headers={"Authorization": f"Bearer {sys.argv[2]}"})
print(urlopen(request, timeout=10).read().decode())
PYTHON
}

# Whether the node at the host $1 has the value $4 in the metric $3, and shows that only with the token $2.
has_metric() {
  ! metrics_of "$1" wrong &>/dev/null && metrics_of "$1" "$2" | grep --line-regexp --fixed-strings "millstream_$3 $4"
}

# Prints the status of an append over HTTP, with the CA $1, at the address $2, and with the password $3 of `admin` if there is one.
http_append() {
  "$python" - "$@" <<'PYTHON'
import base64
import http.client
import ssl
import sys

ca, address, *password = sys.argv[1:]
headers = {"Content-Type": "application/json"}
if password:
    headers["Authorization"] = "Basic " + base64.b64encode(f"admin:{password[0]}".encode()).decode()
connection = http.client.HTTPSConnection(address, timeout=10, context=ssl.create_default_context(cafile=ca))
connection.request("POST", "/millstream.v1.StreamService/Append", '{"stream": "checks", "fields": {"from": "http"}}', headers)
print(connection.getresponse().status)
PYTHON
}

# Has the arguments of http_append.
check_http_append() {
  [[ $(http_append "$@") == 200 ]] || cluster_fail "an append over HTTP should succeed"
  [[ $(http_append "$1" "$2") == 401 ]] || cluster_fail "an append over HTTP should need a password"
}

leave_sandbox() {
  local status=$? job
  trap '' HUP INT TERM
  for job in $(jobs -pr); do kill "$job"; done
  wait
  rm -rf "$work"
  exit "$status"
}

call_stack() {
  local depth=0
  while caller "$depth"; do depth=$((depth + 1)); done
}

report_failure() {
  local status=$?
  ((status != 0)) || return 0
  set +e
  trap - ERR
  if declare -F on_failure >/dev/null; then on_failure; fi
  tail -n 20 "$work"/*.log | cut -c 1-400
  printf 'failed after %d s\n%s\n' "$SECONDS" "${failed_at:-}"
  exit "$status"
} 1>&"$report" 2>&1

step() { printf '%4d s  %s\n' "$SECONDS" "$*"; }

# Runs the command $2... until the sandbox ends, with the log $1.log.
start() { setsid "${@:2}" </dev/null >>"$work/$1.log" 2>&1 & }

# Repeats a command until it succeeds. Its last output is in wait.log.
wait_for() {
  local deadline=$((SECONDS + patience))
  until "$@" </dev/null >"$work/wait.log" 2>&1; do
    ((SECONDS < deadline)) || cluster_fail "this did not succeed within $patience s: $*" || return
    sleep 0.5
  done
}

# Starts application.py with the options $@, and waits until it works.
application_start() {
  echo 0 >"$work/application.progress"
  start application env "PYTHONPATH=$python_package/src" "$python" -B "$tests/application.py" --progress "$work/application.progress" "$@"
  application=$!
  application_progress "$patience"
}

# Waits until each producer and worker has done new work, for at most $1 seconds.
# shellcheck disable=SC2120 # the limit is optional
application_progress() {
  local limit=${1:-$patience} began=$SECONDS goal
  # The first round may have been almost complete.
  goal=$(($(<"$work/application.progress") + 2))
  while (($(<"$work/application.progress") < goal)); do
    kill -0 "$application" 2>/dev/null || cluster_fail "the application has ended" || return
    ((SECONDS - began <= limit)) || cluster_fail "the application has made no progress for $limit s" || return
    sleep 0.1
  done
}

# Ends the application, and fails unless it found everything in order.
application_verdict() {
  application_progress "$patience"
  kill "$application"
  wait "$application" || cluster_fail "the application has failed" || return
  grep '^orders-' "$work/application.log"
}
