# shellcheck shell=bash disable=SC2034,SC2154
# Installs what run.sh needs from the registries of Python, Node, Go and Java into the user's cache folder; Go and
# Maven have caches of their own. Sourced by run.sh in this folder, which sets `here` and `work`. The name of a folder
# contains the versions, so that changed requirements use a new one. The file `complete` marks a finished installation.

cache=${XDG_CACHE_HOME:-$HOME/.cache}/millstream

cache_key() { cat "$@" | cksum | cut -d ' ' -f 1; }

# These functions set variables instead of printing to $(...), where a failure would not end the script.

# Sets `python_folder` to a virtual environment with the packages in the file $1.
python_install() {
  python_folder=$cache/redis-python-$(cache_key "$1" <(python3 --version))
  [[ ! -f $python_folder/complete ]] || return 0
  cluster_say "installing $(tr '\n' ' ' <"$1")"
  rm -rf "$python_folder"
  python3 -m venv "$python_folder"
  "$python_folder/bin/pip" install --quiet --disable-pip-version-check --requirement "$1"
  touch "$python_folder/complete"
}

# Sets `venv`.
install_python() {
  python_install "$here/requirements.txt"
  venv=$python_folder
}

require_node() {
  local major
  major=$(node --print 'parseInt(process.versions.node)' 2>/dev/null) || major=0
  if ((major < 26)) || ! command -v npm >/dev/null; then cluster_fail "install Node.js 26 or newer, with npm"; fi
}

# Copies the folder $1 to $2 and installs its packages there, since node looks for packages beside the real file.
node_copy() {
  local folder
  folder=$cache/redis-node-$(cache_key "$1/package.json" "$1/package-lock.json" <(node --version))
  if [[ ! -f $folder/complete ]]; then
    cluster_say "installing the packages of $(basename "$1")"
    rm -rf "$folder"
    mkdir -p "$folder"
    cp "$1/package.json" "$1/package-lock.json" "$folder"
    (cd "$folder" && npm ci --silent --no-audit --no-fund)
    touch "$folder/complete"
  fi
  cp -r "$1" "$2"
  rm -rf "$2/node_modules"
  ln -s "$folder/node_modules" "$2/node_modules"
}

# Sets `node_programs`.
install_node() {
  require_node
  node_programs=$work/node
  node_copy "$here/node" "$node_programs"
}

# The first error message in the file $1. $2 matches lines that are not errors.
first_complaint() { grep -vE "$2" "$1" | head -n 1 | cut -c 1-250; }

# The next two functions set the variable in their name. If a tool is missing, they fail and set
# `missing` to the reason, and the program is left out. If a download or the build fails, the script ends.

# Sets `go_redis`.
install_go_redis() {
  local minor
  minor=$(go env GOVERSION 2>/dev/null | sed -nE 's/^go1\.([0-9]+).*/\1/p')
  # These versions download the one that go.mod requires, 1.24.
  if ((${minor:-0} < 21)); then
    missing="there is no go from 1.21 on"
    return 1
  fi
  if ! (cd "$here/go" && timeout 180 go list -deps .) 2>"$work/go.log" >/dev/null; then
    cluster_fail "go-redis cannot be downloaded: $(first_complaint "$work/go.log" '^go: downloading')" || exit
  fi
  cluster_say "building the program with go-redis"
  (cd "$here/go" && go build -o "$work/go-redis" .) || exit
  go_redis=$work/go-redis
}

# Sets `jedis`, a class path.
install_jedis() {
  local jars=${JEDIS_CLASSPATH:-$work/jars} major
  major=$(javac -version 2>&1 | sed -nE 's/^javac ([0-9]+).*/\1/p')
  if ((${major:-0} < 17)); then
    missing="there is no JDK from 17 on"
    return 1
  fi
  if [[ -z ${JEDIS_CLASSPATH:-} ]]; then
    if ! command -v mvn >/dev/null; then
      missing="there is no mvn"
      return 1
    fi
    cluster_say "fetching Jedis"
    if ! timeout 300 mvn --batch-mode -Dstyle.color=never --file "$here/java/pom.xml" -DoutputDirectory="$jars" \
      org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies >"$work/mvn.log" 2>&1; then
      cluster_fail "Jedis cannot be downloaded: $(first_complaint "$work/mvn.log" '\[(INFO|WARNING)\]')" || exit
    fi
  fi
  cluster_say "compiling the program with Jedis"
  javac -Xlint:all -d "$work/jedis" -cp "$jars/*" "$here"/java/*.java || exit
  jedis="$work/jedis:$jars/*"
}
