#!/usr/bin/env bash
# Tests the console in headless Chromium, against three nodes with TLS and users. It installs Playwright into the user's cache
# folder, and Debian's chromium if no browser is found. Builds Millstream unless MILLSTREAM_NO_BUILD=1.
#
# Usage: node/interop/console/run.sh [OPTIONS OF `playwright test`]
#
#   MILLSTREAM_CHROMIUM=PROGRAM   the browser [default: chromium in the PATH]
#   MILLSTREAM_SCREENSHOTS=DIR    keeps a screenshot of every page in both themes and at several widths
#   MILLSTREAM_NODE=PROGRAM       the program of the nodes [default: the release build]
set -euo pipefail

suite=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
here=$suite/../redis
# shellcheck source=SCRIPTDIR/../redis/install.sh
source "$here/install.sh"
# shellcheck source=SCRIPTDIR/../redis/differential/servers.sh
source "$here/differential/servers.sh"
# shellcheck source=SCRIPTDIR/../secure.sh
source "$suite/../secure.sh"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
SERVERS_DIR=$work

if [[ -z ${MILLSTREAM_CHROMIUM:-} ]]; then
  servers_install chromium chromium || cluster_fail "install chromium, or set MILLSTREAM_CHROMIUM"
  MILLSTREAM_CHROMIUM=$(command -v chromium)
fi
if [[ -n ${MILLSTREAM_SCREENSHOTS:-} ]]; then MILLSTREAM_SCREENSHOTS=$(realpath -m "$MILLSTREAM_SCREENSHOTS"); fi
require_node
node_copy "$suite/browser" "$work/browser"
# shellcheck disable=SC2119 # nothing else to build
cluster_build

secure_begin "$work/certs" --days 90
MILLSTREAM_CLI=$(cluster_binary millstream)
export MILLSTREAM_CHROMIUM MILLSTREAM_CLI
cd "$work/browser"
node_modules/.bin/playwright test "$@"
