#!/usr/bin/env bash
# Generates the modules millstream.v1 and millstream.admin.v1 from proto/. They are in the repository, so that an installation
# needs no protoc; test.sh fails if they are out of date.
set -euo pipefail
# shellcheck source=SCRIPTDIR/tools.sh
source "$(dirname "${BASH_SOURCE[0]}")/tools.sh"
generate_python_stubs "$python_package/src"
