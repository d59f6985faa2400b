#!/usr/bin/env bash
# Runs two sites under applications and faults for a long time; see usage below.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../../deploy/local/cluster.sh
source "$here/../../../deploy/local/cluster.sh"
# shellcheck source=SCRIPTDIR/../../../client/node/tools.sh
source "$CLUSTER_ROOT/client/node/tools.sh"
# shellcheck source=SCRIPTDIR/../frameworks/install.sh
source "$here/../frameworks/install.sh"
# shellcheck source=SCRIPTDIR/../archive/install.sh
source "$here/../archive/install.sh"
# shellcheck source=SCRIPTDIR/../../../client/go/tools.sh
source "$CLUSTER_ROOT/client/go/tools.sh"

usage() {
  cat <<'TEXT'
Usage: node/interop/soak/run.sh [--minutes N]     [default: 90]

Runs a cluster and its standby with TLS, users, an archive in SeaweedFS and Prometheus, under applications in Node.js and Go. It
begins with the last release, upgrades, goes back, upgrades again, and then starts further applications. plan.py has all steps. It
ends with a table of figures, and with exit code 1 after any violation.

A run of less than 60 minutes takes the same steps with shorter faults, for which it needs about 8 minutes. It does not judge
the trends, because caches and logs are still filling.

Samples and logs stay in the folder that the run names. After a failure the data stays too, that of the second site as images of
ext4. `judge.py FOLDER` prints the table again.

Needs Python 3.11, cargo, micromamba and apt-get, and root, loop devices and mkfs.ext4 for the disks that it fills.
MILLSTREAM_NO_BUILD=1: the programs of CLUSTER_PROFILE are there already.
TEXT
}

if [[ $* == -h || $* == --help ]]; then
  usage
  exit 0
elif (($# > 0)) && [[ $# != 2 || ! $* =~ ^--minutes\ [1-9][0-9]*$ ]]; then
  usage >&2
  exit 2
fi

# Unpacked, not installed: the package would start a service.
unpack_prometheus() (
  cd "$1" && { apt-get download -qq prometheus || { apt-get update -qq && apt-get download -qq prometheus; }; } && dpkg -x ./*.deb .
)

build_go_worker() (
  stage_go_module
  install -D -m 644 -t "$work/go/src/worker" "$here/worker.go"
  cd "$work/go/src/worker"
  unformatted=$(gofmt -d .) || true
  [[ -z $unformatted ]] || cluster_fail "run gofmt: $unformatted"
  go vet
  go build -o "$work/programs/go-worker"
  rm -rf "$work/go"
)

if ! command -v prometheus >/dev/null; then
  node_cached "$cache/prometheus" unpack_prometheus
  PATH=$cache/prometheus/usr/bin:$PATH
fi
install_seaweedfs
# shellcheck disable=SC2119 # nothing else to build
cluster_build
MILLSTREAM_NODE=$("$CLUSTER_ROOT/.ci/old-node")

work=$(mktemp -d -t millstream-soak-XXXXXX)
trap 'rm -rf "$work"' EXIT
install_node_packages bullmq
install_node_package "$work/bullmq/application"
# Copies, so that an edit or a build does not change a run.
cp "$here"/*.mjs "$CLUSTER_ROOT/deploy/bench/meters.mjs" "$work/bullmq/application"
cp "$CLUSTER_ROOT/deploy/prometheus/alerts.yaml" "$work"
install -D -t "$work/programs" "$(cluster_binary millstream)" "$(cluster_binary millstream-node)"
build_go_worker

export MILLSTREAM_NODE MILLSTREAM_CLI=$work/programs/millstream
export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=$here/../common:$here/../archive:$here/../disks
# Apart from the ports of other suites, which could take a port while its server is down.
export FIRST_PORT=${FIRST_PORT:-$((18000 + $$ % 20 * 50))}
python_install "$here/../archive/requirements.txt"
"$python_folder/bin/python" -m unittest discover --quiet --start-directory "$here"
# In a session of its own, whose priority it raises. It still stops when this process ends.
exec setsid --fork --wait setpriv --pdeathsig TERM \
  "$python_folder/bin/python" -u "$here/soak.py" "$work" "${2:-90}"
