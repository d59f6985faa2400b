#!/usr/bin/env bash
# Counts the acknowledged entries that Redis with Sentinel and Millstream lose in the same partition; see README.md. Prints Markdown.
# Takes about two minutes, and needs Linux. Downloads Redis 8.8 and redis-py, and builds Millstream unless MILLSTREAM_NO_BUILD=1.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"
# shellcheck source=SCRIPTDIR/../../node/interop/lab/environment.sh
source "$here/../../node/interop/lab/environment.sh"
(($# == 0)) || servers_fail "usage: deploy/bench/partition.sh" || exit 2

servers_find_redis
servers_build
lab_python "$here/partition.py" "$SERVERS_REDIS"
