#!/usr/bin/env bash
# Measures the start of `millstream dev`, and what its proxies cost. Prints Markdown. Takes about a minute, and needs Linux.
# Builds Millstream unless MILLSTREAM_NO_BUILD=1.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"
# shellcheck source=SCRIPTDIR/../../sim-tests/interop/lab/environment.sh
source "$here/../../sim-tests/interop/lab/environment.sh"
(($# == 0)) || servers_fail "usage: deploy/bench/proxies.sh" || exit 2

servers_build
lab_python "$here/proxies.py"
