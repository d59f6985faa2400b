# shellcheck shell=bash disable=SC2154
# Prepares the examples for Node.js and Go. Sourced by test.sh, which sets `work` and sources tools.sh.

examples=$CLUSTER_ROOT/client/examples
# Both examples find the .proto files three folders above their own.
ln -s "$CLUSTER_ROOT/proto" "$work/proto"

# Exports NODE_EXAMPLE.
prepare_node_example() {
  local source=$examples/consume-node folder=$work/client/examples/consume-node packages
  packages=$cache/grpc-node-$(cat "$source/package-lock.json" <(node --version) | cksum | cut -d ' ' -f 1)
  if [[ ! -f $packages/complete ]]; then
    mkdir -p "$packages"
    cp "$source"/package*.json "$packages"
    (cd "$packages" && npm ci --loglevel error --no-audit --no-fund)
    touch "$packages/complete"
  fi
  mkdir -p "$folder"
  cp "$source/worker.mjs" "$folder"
  ln -s "$packages/node_modules" "$folder"
  export NODE_EXAMPLE=$folder/worker.mjs
}

# Installs Go from conda-forge into the folder $1, and unpacks the gRPC packages of Debian 13 there. So the test needs no Go
# module proxy. apt uses package lists of its own and does not change the system.
install_go() {
  local apt=$1/apt package
  local options=(-qq -o "Dir::Etc::SourceList=$apt/sources.list" -o "Dir::Etc::SourceParts=$apt/none"
    -o "Dir::State::Lists=$apt/lists" -o "Dir::State::status=$apt/status" -o "Dir::Cache=$apt" -o Acquire::Languages=none
    -o "APT::Sandbox::User=$(id -un)")
  rm -rf "$1"
  mkdir -p "$apt"/{lists/partial,none,debs}
  touch "$apt/status"
  echo 'deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian trixie main' >"$apt/sources.list"
  apt-get "${options[@]}" update
  (cd "$apt/debs" && apt-get "${options[@]}" download protoc-gen-go protoc-gen-go-grpc golang-github-golang-protobuf-1-5-dev \
    golang-google-{grpc,protobuf,genproto}-dev golang-golang-x-{net,sys,text}-dev)
  for package in "$apt"/debs/*.deb; do dpkg-deb --extract "$package" "$1"; done
  rm -rf "$apt"
  micromamba create --yes --quiet --prefix "$1/go" --override-channels --channel conda-forge go-nocgo=1.26
  touch "$1/complete"
}

# Exports GO_EXAMPLE, unless the tools cannot be installed on this system.
prepare_go_example() {
  local tools=$cache/go-1.26-grpc-trixie folder=$work/go/src/consume python
  if [[ ! -f $tools/complete ]]; then
    if ! command -v micromamba >/dev/null || [[ ! -f /usr/share/keyrings/debian-archive-trixie-automatic.gpg ]]; then
      cluster_say "skipped: the Go example, which needs micromamba and Debian 12 or newer"
      return
    fi
    cluster_say "installing Go and its gRPC packages"
    install_go "$tools"
  fi
  mkdir -p "$folder" "$work/bin"
  cp "$examples"/consume-go/*.go "$folder"
  use_python requirements-oldest.txt
  printf '#!/usr/bin/env bash\nexec %q -W ignore -m grpc_tools.protoc "$@"\n' "$python" >"$work/bin/protoc"
  chmod +x "$work/bin/protoc"
  (cd "$folder" && env -u GOROOT -u GOFLAGS "PATH=$work/bin:$tools/usr/bin:$tools/go/bin:$PATH" GO111MODULE=off CGO_ENABLED=0 \
    "GOPATH=$work/go:$tools/usr/share/gocode" "GOCACHE=$tools/build" sh -c 'go generate generate.go && go build -trimpath')
  export GO_EXAMPLE=$folder/consume
}
