#!/usr/bin/env bash
# Checks all Go code with gofmt and go vet, and runs the tests and examples of the library with the race detector. It then builds a
# program outside the checkout, as README.md describes. Only what it installs remains, in the user's cache folder.
#
# Usage: client/go/test.sh [ARGUMENT...]     ARGUMENT: for `go test`, such as -run Producer
#
# It needs micromamba and Debian 12 or newer. Elsewhere, the exit code is 77.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# shellcheck source=SCRIPTDIR/tools.sh
source "$(dirname "${BASH_SOURCE[0]}")/tools.sh"
if ! can_install_compilers; then
  cluster_say "skipped: the Go library, which needs micromamba and Debian 12 or newer"
  exit 77
fi

generate_go_stubs "$work"
diff --recursive --brief "$work/pb" "$go_module/pb" || cluster_fail "the stubs are out of date: run client/go/generate.sh"

stage_go_module
use_race_detector
cp -r "$CLUSTER_ROOT/node/interop/languages/programs/with_go" "$work/go/src"
cd "$work/go/src"
unformatted=$(gofmt -d .) || true
[[ -z $unformatted ]] || cluster_fail "run gofmt: $unformatted"
go vet ./...

# shellcheck disable=SC2119 # no further packages
cluster_build
MILLSTREAM_NODE=${MILLSTREAM_NODE:-$(cluster_binary millstream-node)} go test -count=1 -timeout=5m ./millstream "$@"

# As a module. Debian's sources stand in for the module proxy.
mkdir "$work/shop"
cd "$work/shop"
printf 'package main\n\nimport _ "millstream"\n\nfunc main() {}\n' >main.go
export GO111MODULE=on GOPROXY=off GOFLAGS="$GOFLAGS -mod=mod"
go mod init shop
go mod edit -require=millstream@v0.0.0 -replace="millstream=$go_module"
for module in google.golang.org/{grpc,protobuf,genproto/googleapis/rpc} golang.org/x/{net,sys,text} go.opentelemetry.io/otel{,/trace} \
  github.com/golang/protobuf; do
  mkdir -p "$work/modules/$module"
  cp -r "${GOPATH##*:}/src/$module/." "$work/modules/$module"
  printf 'module %s\n\ngo 1.23\n' "$module" >"$work/modules/$module/go.mod"
  go mod edit -require="$module@v0.0.0" -replace="$module=$work/modules/$module"
done
go build
