# shellcheck shell=bash
# Prepares the Python programs that import dev.py: the tests in this folder, and benchmarks. The caller has sourced
# deploy/local/cluster.sh.

lab=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../redis/install.sh
source "$lab/../redis/install.sh"

# Installs redis-py, or the file `lab_requirements`, and replaces the script by Python with these arguments.
lab_python() {
  python_install "${lab_requirements:-$lab/requirements.txt}"
  MILLSTREAM_CLI=$(cluster_binary millstream) PYTHONPATH=$lab:$lab/../common PYTHONDONTWRITEBYTECODE=1 \
    exec "$python_folder/bin/python" -u "$@"
}
