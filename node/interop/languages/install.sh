# shellcheck shell=bash disable=SC2154
# Installs compilers and gRPC packages into the user's cache folder, and puts them into the PATH. Sourced by run.sh, which sets
# `cache` and `work`. They come from Debian and conda-forge, so neither a Go module proxy nor Maven Central is needed.

can_install_compilers() {
  command -v micromamba >/dev/null && [[ -f /usr/share/keyrings/debian-archive-trixie-automatic.gpg ]]
}

# Unpacks the packages after $1 from the Debian release $1, and sets `folder`. apt uses package lists of its own and does not
# change the system.
unpack_debian() {
  folder=$cache/languages-$1-$(cache_key <<<"$*")
  [[ ! -f $folder/complete ]] || return 0
  local apt=$work/apt-$1 package keyring=/usr/share/keyrings/debian-archive-keyring.gpg
  local options=(-qq -o "Dir::Etc::SourceList=$apt/sources.list" -o "Dir::Etc::SourceParts=$apt/none"
    -o "Dir::State::Lists=$apt/lists" -o "Dir::State::status=$apt/status" -o "Dir::Cache=$apt" -o Acquire::Languages=none
    -o "APT::Sandbox::User=$(id -un)")
  cluster_say "installing ${*:2}"
  rm -rf "$folder" "$apt/debs"
  mkdir -p "$folder" "$apt"/{lists/partial,none,debs}
  touch "$apt/status"
  echo "deb [signed-by=$keyring] http://deb.debian.org/debian $1 main" >"$apt/sources.list"
  apt-get "${options[@]}" update
  (cd "$apt/debs" && apt-get "${options[@]}" download "${@:2}")
  for package in "$apt"/debs/*.deb; do dpkg-deb --extract "$package" "$folder"; done
  touch "$folder/complete"
}

# protoc 3.21, and its gRPC plugin for Java.
install_protoc() {
  local folder
  unpack_debian bookworm protobuf-compiler{,-grpc-java-plugin} libprotoc32 libprotobuf{32,-dev}
  PATH=$folder/usr/bin:$PATH
  LD_LIBRARY_PATH=$folder/usr/lib/$(uname -m)-linux-gnu${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}
  export LD_LIBRARY_PATH
}

# Go, grpc-go 1.64 and OpenTelemetry. Packages are built below $work/go/src.
install_go() {
  local folder
  install_conda_tool go-nocgo 1.26
  unpack_debian trixie protoc-gen-go{,-grpc} golang-github-golang-protobuf-1-5-dev golang-google-{grpc,protobuf,genproto}-dev \
    golang-golang-x-{net,sys,text}-dev golang-opentelemetry-otel-dev golang-github-{go-logr-logr,go-logr-stdr,google-uuid}-dev
  PATH=$folder/usr/bin:$PATH
  unset GOROOT
  export GO111MODULE=off CGO_ENABLED=0 GOFLAGS=-trimpath GOPATH=$work/go:$folder/usr/share/gocode GOCACHE=$folder/build
}

# grpc-java 1.41, and a JDK unless the machine has one from 17 on. Exports JARS.
install_java() {
  local folder major
  major=$(javac -version 2>&1 | sed -nE 's/^javac ([0-9]+).*/\1/p') || major=
  ((${major:-0} >= 17)) || install_conda_tool openjdk 17
  unpack_debian bookworm lib{grpc,protobuf,netty,jctools,guava,google-gson,perfmark,geronimo-annotation-1.3-spec}-java \
    libnetty-tcnative-{java,jni} libapr1
  # The optimising compiler would take more CPU time than it saves in these short runs.
  export JAVA_TOOL_OPTIONS='-XX:TieredStopAtLevel=1 -XX:+UseSerialGC'
  export JARS=$folder/usr/share/java
  LD_LIBRARY_PATH=$folder/usr/lib/$(uname -m)-linux-gnu${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}
  export LD_LIBRARY_PATH
}

# HAProxy 2.6 and nginx 1.22. Their packages are unpacked, not installed: they would start services.
install_proxies() {
  local folder
  unpack_debian bookworm haproxy liblua5.3-0 libopentracing-c-wrapper0 libopentracing1 nginx
  PATH=$folder/usr/sbin:$PATH
  LD_LIBRARY_PATH=$folder/usr/lib/$(uname -m)-linux-gnu${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}
  export LD_LIBRARY_PATH
}
