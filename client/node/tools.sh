# shellcheck shell=bash
# Builds and installs the package for Node.js without changing the checkout. The pinned tools and the built package remain in the
# user's cache folder. Needs Node.js 26 and npm.

node_package=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
node_cache=${XDG_CACHE_HOME:-$HOME/.cache}/millstream
# All that the build reads, relative to the repository.
node_sources=(proto/millstream/v1 client/node/{src,proto,package{,-lock}.json,tsconfig.json,buf.gen.yaml,README.md,LICENSE-{APACHE,MIT}})

# Creates the folder $1 if it is missing, by calling $2 with an empty folder. Concurrent callers never see a partial result.
node_cached() (
  [[ ! -d $1 ]] || exit 0
  mkdir -p "$node_cache"
  partial=$(mktemp -d "$1.XXXXXX") || exit
  trap 'rm -rf "$partial"' EXIT
  "$2" "$partial" >&2 || exit
  mv --no-target-directory "$partial" "$1" 2>/dev/null || [[ -d $1 ]]
)

node_install_build_tools() {
  cp "$node_package"/package{,-lock}.json "$1" && (cd "$1" && npm ci --ignore-scripts --loglevel error --no-audit --no-fund)
}

# Copies the sources into the folder $1, in the layout of the repository, and links the build tools as $1/node_modules.
stage_node_package() {
  local folder
  folder=$node_cache/node-client-tools-$(cksum <"$node_package/package-lock.json" | cut -d ' ' -f 1)
  node_cached "$folder" node_install_build_tools && mkdir -p "$1" && ln -s "$folder/node_modules" "$1/node_modules" &&
    tar --create --directory="$node_package/../.." "${node_sources[@]}" | tar --extract --directory="$1"
}

node_pack() {
  stage_node_package "$1/build" && (cd "$1/build/client/node" && npm pack --silent --pack-destination "$1") && rm -rf "$1/build"
}

# Writes the result of `npm pack`, millstream-client-VERSION.tgz, into the folder $1.
build_node_package() {
  local sum
  # The tests of a release use its file.
  if [[ -n ${MILLSTREAM_PACKAGES:-} ]]; then
    cp "$MILLSTREAM_PACKAGES"/millstream-client-*.tgz "$1"
    return
  fi
  sum=$(cd "$node_package/../.." && find "${node_sources[@]}" -type f -exec sha256sum {} + | sort | sha256sum) || return
  node_cached "$node_cache/node-client-${sum:0:16}" node_pack && cp "$node_cache/node-client-${sum:0:16}"/*.tgz "$1"
}

# Builds the package and installs it in $1/node_modules, together with the dependencies of $1/package.json if that exists.
# Programs below the folder $1 can then import 'millstream-client'.
install_node_package() {
  mkdir -p "$1" && build_node_package "$1" &&
    (cd "$1" && npm install --prefix . --no-save --ignore-scripts --loglevel error --no-audit --no-fund \
      ./millstream-client-*.tgz >&2)
}
