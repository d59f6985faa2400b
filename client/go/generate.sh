#!/usr/bin/env bash
# Generates the package pb from proto/. It is in the repository, so that users need no protoc; test.sh fails if it is out of date.
set -euo pipefail
# shellcheck source=SCRIPTDIR/tools.sh
source "$(dirname "${BASH_SOURCE[0]}")/tools.sh"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
generate_go_stubs "$go_module"
