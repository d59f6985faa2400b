#!/usr/bin/env bash
# Builds the packages and installs each on a clean Debian, which systemd-nspawn starts with a network of its own. Prints the
# time from the start of the installation to the first acknowledged append.
#
# Needs root and apt-get; otherwise it tests only the wheels, in a new virtual environment, and exits with code 77 (skipped).
# systemd-container is installed if it is missing. The Debian remains in the user's cache folder; what the
# tests change in it is discarded.
#
# MILLSTREAM_PACKAGES: a folder with packages to test instead.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/local/cluster.sh
source "$here/local/cluster.sh"
# shellcheck source=SCRIPTDIR/tests/install.sh
source "$here/tests/install.sh"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

install_nspawn() {
  command -v systemd-nspawn && return
  apt-get update -qq
  DEBIAN_FRONTEND=noninteractive apt-get install -qq --yes --no-install-recommends systemd-container
}

# Runs a command as a service of a new copy of the Debian, which ends with it.
run_in_debian() {
  timeout --foreground 100 systemd-nspawn --quiet --directory="$debian" --volatile=overlay --private-network \
    --register=no --keep-unit --console=pipe --bind="$work:/packages" --boot "systemd.run=\"$*\""
}

# Runs install-test.sh by way of the command $2... for the package $1.
install_test() {
  local package=$1
  shift
  if ! "$@" "$package" </dev/null >"$work/system.log" 2>&1; then
    tail -n 40 "$work"/*.log >&2
    cluster_fail "the test of the package has failed: $package"
  fi
  cat "$work/result"
}

if [[ -n ${MILLSTREAM_PACKAGES:-} ]]; then cp "$MILLSTREAM_PACKAGES"/* "$work"; else "$here/package.sh" "$work"; fi
(cd "$work" && sha256sum --check --quiet SHA256SUMS)
# client/node/test.sh tests the same file with nodes.
tar --list --file "$work"/millstream-client-*.tgz package/dist/index.{js,mjs,d.ts} >/dev/null
cp "$here/package/install-test.sh" "$work"
# The clean Debian has no network, so the dependencies of the client library are downloaded here.
# shellcheck source=SCRIPTDIR/../client/python/tools.sh
source "$here/../client/python/tools.sh"
use_python requirements-build.txt
download_dependencies() {
  "$python" -m pip download --quiet --disable-pip-version-check --only-binary=:all: --python-version "$1" \
    --constraint "$python_package/requirements.txt" --dest "$work/dependencies" "$work"/millstream_client-*.whl
}

missing=
if ((EUID != 0)); then
  missing="this needs root"
elif ! command -v apt-get >/dev/null; then
  missing="apt-get is missing"
elif ! unshare --mount --net --pid --fork true 2>/dev/null; then
  missing="this machine permits no namespaces"
fi

if [[ -z $missing ]]; then
  install_debian
  { install_nspawn && run_in_debian /bin/true; } </dev/null >"$work/system.log" 2>&1 ||
    cluster_fail "a clean Debian cannot be installed or started: $(tail -n 5 "$work/system.log")"
  download_dependencies "$(basename "$(readlink "$debian/usr/bin/python3")" | tr -dc 0-9.)"
  for package in deb tarball wheel; do install_test "$package" run_in_debian /packages/install-test.sh; done
else
  cluster_say "skipped: the Debian package and the tarball, as no clean Debian can be started: $missing"
  download_dependencies "$(python3 -c 'import platform; print(platform.python_version())')"
  port=$(cluster_free_port 29420)
  peer_port=$(cluster_free_port $((port + 1)))
  install_test wheel env "MILLSTREAM_LISTEN=$CLUSTER_HOST:$port" "MILLSTREAM_ENDPOINTS=$CLUSTER_HOST:$port" \
    "MILLSTREAM_PEER_LISTEN=$CLUSTER_HOST:$peer_port" "MILLSTREAM_RESP_LISTEN=$CLUSTER_HOST:$(cluster_free_port $((peer_port + 1)))" \
    "$work/install-test.sh"
  exit 77
fi
