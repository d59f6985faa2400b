#!/usr/bin/env bash
# Measures the pages of the console with 100,000 streams and 10 million entries, and what ten open consoles cost. Prints Markdown.
# Takes about two minutes. Downloads Redis 8.8 with micromamba for its tools, and builds Millstream unless MILLSTREAM_NO_BUILD=1.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"
(($# == 0)) || servers_fail "usage: deploy/bench/console.sh" || exit 2

create_servers_dir "${TMPDIR:-/tmp}"

servers_find_redis
# The scrub reads all stored data at a fixed rate, and would hide the cost of the consoles.
export MILLSTREAM_SCRUB_BYTES=0
SERVERS_CONSOLES=1 servers_start_nodes nodes 3
leader=$(leader_index)
timeout 1800 python3 -B -u "$here/console.py" "${SERVERS_RESP_PORTS[leader]}" "${SERVERS_CONSOLE_PORTS[leader]}" "${SERVERS_NODE_PIDS[leader]}"
