# shellcheck shell=bash
# Installs the pinned tools of the checks into the user's cache folder. The name of each folder depends on the versions, and the
# file `complete` marks a finished installation. Each function puts its tools into the PATH.

checks=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
tools=${XDG_CACHE_HOME:-$HOME/.cache}/millstream

# buf, eslint and tsc. Sets `node_tools` to their folder.
install_node_tools() {
  node_tools=$tools/checks-node-$(cksum <"$checks/package-lock.json" | cut -d ' ' -f 1)
  if [[ ! -f $node_tools/complete ]]; then
    mkdir -p "$node_tools"
    cp "$checks/package.json" "$checks/package-lock.json" "$node_tools"
    (cd "$node_tools" && npm ci --loglevel error --no-audit --no-fund >&2)
    touch "$node_tools/complete"
  fi
  PATH=$node_tools/node_modules/.bin:$PATH
}

# ruff, mypy, and a python3 with PyYAML.
install_python_tools() {
  local folder
  folder=$tools/checks-python-$(cat "$checks/requirements.txt" <(python3 --version) | cksum | cut -d ' ' -f 1)
  if [[ ! -f $folder/complete ]]; then
    python3 -m venv --clear "$folder"
    "$folder/bin/pip" install --quiet --disable-pip-version-check --no-compile --requirement "$checks/requirements.txt"
    touch "$folder/complete"
  fi
  PATH=$folder/bin:$PATH
}

# The program $1 in version $2 from conda-forge, unless the PATH has that version.
install_conda_tool() {
  local name=$1 version=$2
  local folder=$tools/$name-$version
  if "$name" --version 2>/dev/null | grep --fixed-strings --word-regexp "$version" >/dev/null; then return; fi
  if [[ ! -f $folder/complete ]]; then
    if ! command -v micromamba >/dev/null; then
      echo "error: micromamba is missing, which downloads $name $version. Install one of them" >&2
      return 1
    fi
    rm -rf "$folder"
    # With --quiet, micromamba can fail without a word.
    if ! micromamba create --yes --quiet --prefix "$folder" --override-channels --channel conda-forge "$name=$version" >&2; then
      echo "error: $name $version cannot be installed from conda-forge" >&2
      return 1
    fi
    touch "$folder/complete"
  fi
  PATH=$folder/bin:$PATH
}
