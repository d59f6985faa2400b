#!/usr/bin/env bash
# Generates the stubs and compiles the example into a folder. JARS is the folder of Debian's Java libraries.
set -euo pipefail
output=${1:?usage: build.sh FOLDER}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
proto=$(cd "$here/../../../proto" && pwd)

mkdir -p "$output/lib"
for name in grpc-{api,context,core,netty,protobuf,protobuf-lite,stub} protobuf guava gson perfmark-api jctools-core \
  netty-{buffer,codec,codec-http,codec-http2,common,handler,handler-proxy,resolver,tcnative,transport} geronimo-annotation-1.3-spec; do
  cp "${JARS:-/usr/share/java}/$name.jar" "$output/lib"
done
# Debian's Netty has TLS only with OpenSSL, and looks for that binding under another name.
install -D "${JARS:-/usr/share/java}"/../../lib/*/jni/libnetty-tcnative.so "$output/META-INF/native/libnetty_tcnative.so"
cp "$proto/service_config.json" "$output"
protoc --proto_path="$proto" --plugin="protoc-gen-grpc=$(command -v grpc_java_plugin)" --java_out="$output" --grpc_out="$output" \
  "$proto"/millstream/v1/*.proto
javac -Xlint:all,-path,-classfile -d "$output" -cp "$output/lib/*" -sourcepath "$output" "$here"/*.java
