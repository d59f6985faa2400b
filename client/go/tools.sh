# shellcheck shell=bash disable=SC2154
# Builds and checks the Go module with the compilers and packages of node/interop/languages/install.sh. The caller sets `work` to a
# temporary folder.

go_module=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../deploy/local/cluster.sh
declare -F cluster_say >/dev/null || source "$go_module/../../deploy/local/cluster.sh"
# shellcheck source=SCRIPTDIR/../../.ci/checks/tools.sh
source "$go_module/../../.ci/checks/tools.sh"
# shellcheck source=SCRIPTDIR/../../node/interop/redis/install.sh
source "$go_module/../../node/interop/redis/install.sh"
# shellcheck source=SCRIPTDIR/../../node/interop/languages/install.sh
source "$go_module/../../node/interop/languages/install.sh"

# Writes the package pb below the folder $1.
generate_go_stubs() {
  install_protoc
  install_go
  rm -rf "$1/pb"
  (cd "$go_module/../../proto" &&
    protoc --proto_path=. --go_out="module=millstream:$1" --go-grpc_out="module=millstream:$1" millstream/v1/*.proto)
}

# Copies the module to $work/go/src/millstream, where programs below $work/go/src can import it.
stage_go_module() {
  install_go
  mkdir -p "$work/go/src"
  rm -rf "$work/go/src/millstream"
  cp -r "$go_module" "$work/go/src/millstream"
}

# Lets `go build` and `go test` use the race detector, which needs a C compiler, as Rust does.
use_race_detector() {
  export CGO_ENABLED=1 CC=cc GOFLAGS="$GOFLAGS -race"
}
