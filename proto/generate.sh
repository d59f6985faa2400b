#!/usr/bin/env bash
# Writes the code that is generated from the .proto files: the Rust, Python and Go messages, the plain types of the four
# libraries, and service_config.json. The gate fails if one of them is out of date.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

export MILLSTREAM_GENERATE=1
cargo test --quiet -p millstream-proto --test integration -- generated:: libraries::
# This test is compiled with the descriptors that the first command has written.
cargo test --quiet -p millstream-proto --test integration -- service_config::
client/python/generate.sh
client/go/generate.sh
