# shellcheck shell=bash
# Builds the Python package with pinned tools, which it installs into the user's cache folder. Sourced by the scripts beside
# this file and by deploy/package.sh. The file `complete` marks a finished installation.

python_package=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/millstream

# Sets `python` to the interpreter of a virtual environment with the packages in the given files, relative to this folder.
use_python() {
  local folder files=("${@/#/$python_package/}")
  folder=$cache/python-$(cat "${files[@]}" <(python3 --version) | cksum | cut -d ' ' -f 1)
  if [[ ! -f $folder/complete ]]; then
    python3 -m venv --clear "$folder"
    "$folder/bin/pip" install --quiet --disable-pip-version-check "${files[@]/#/--requirement=}" >&2
    touch "$folder/complete"
  fi
  python=$folder/bin/python
}

# Writes the wheel into the folder $1. The time of its files is SOURCE_DATE_EPOCH, if that is set.
build_python_wheel() {
  local python
  # The tests of a release use its file.
  if [[ -n ${MILLSTREAM_PACKAGES:-} ]]; then
    cp "$MILLSTREAM_PACKAGES"/millstream_client-*.whl "$1"
    return
  fi
  use_python requirements-build.txt
  "$python" -m pip wheel --quiet --disable-pip-version-check --no-deps --no-index --no-build-isolation --wheel-dir "$1" \
    "$python_package"
}

# Writes the modules of the public API below the folder $1, which is an absolute path. Further arguments are for protoc. The code of an
# old protoc works with later versions of protobuf and grpcio, but not the reverse. This protoc needs Python 3.12 or older.
generate_python_stubs() {
  local python
  use_python requirements-oldest.txt
  rm -rf "$1"/millstream/{v1,admin}
  (cd "$python_package/../../proto" && "$python" -W ignore -m grpc_tools.protoc --proto_path=. --python_out="$1" \
    --pyi_out="$1" "${@:2}" millstream/v1/*.proto millstream/admin/v1/*.proto)
  # mypy reports the errors of an imported .pyi file, and these do not pass --strict.
  sed -i '1i # mypy: ignore-errors' "$1"/millstream/{v1,admin/v1}/*.pyi
  touch "$1"/millstream/{v1,admin,admin/v1}/__init__.py
}
