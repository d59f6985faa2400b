#!/usr/bin/env bash
# Installs the package $1 (deb, tarball or wheel) from the directory of this file, and appends an entry to its node. Writes
# the time that this took to `result`, and each step to `test.log`. package-test.sh runs this on a clean system.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
exec >test.log 2>&1
set -x

now_ms() { date +%s%3N; }

# Appends an entry with the program $1 as soon as the node answers.
append() {
    local deadline=$((SECONDS + 20))
    until "$1" append orders customer=Ada; do
        ((SECONDS < deadline))
        sleep 0.02
    done
}

first_append() {
    append "$2"
    echo "$1: first acknowledged append $(($(now_ms) - began)) ms after the start of the installation" >result
}

test_deb() {
    local process
    apt-get install --yes ./millstream_*.deb
    systemctl enable --now millstream-node
    first_append "Debian package" millstream
    bash -c 'source /usr/share/bash-completion/completions/millstream && complete -p millstream'
    zgrep XADD /usr/share/man/man1/millstream-append.1.gz

    # All settings in the comments of the configuration file are valid if their files exist.
    millstream certs certs --hosts stream-1.example.net
    echo admin:0123456789abcdef >certs/admin
    echo 0123456789abcdef >certs/cluster-secret
    echo fedcba9876543210 >certs/metrics-token
    printf 'aws_access_key_id = id\naws_secret_access_key = key\n' >certs/archive-credentials
    install -o millstream-node -m 400 -t /etc/millstream certs/*
    sed 's/^#\([a-z-]* = \)/\1/' /etc/millstream/node.toml >all.toml
    # The check reads the archive, and the bucket of the example is not ours.
    sed -i "s|^archive = .*|archive = \"$PWD/archive\"|" all.toml
    millstream-node config check all.toml

    # An upgrade changes neither the settings nor the running node.
    echo 'heartbeat-ms = 100' >>/etc/millstream/node.toml
    process=$(systemctl show --property MainPID millstream-node)
    apt-get install --yes --reinstall ./millstream_*.deb
    grep 'heartbeat-ms = 100' /etc/millstream/node.toml
    [[ $(systemctl show --property MainPID millstream-node) == "$process" ]]
    systemctl restart millstream-node
    append millstream
    millstream range orders | wc -l | grep '^2$'

    # Only the data remain.
    apt-get purge --yes millstream
    [[ ! -e /usr/bin/millstream-node && ! -e /etc/millstream/node.toml && -d /var/lib/millstream/wal ]]
}

test_tarball() {
    tar -xzf millstream-*.tar.gz --strip-components=1 -C /usr/local
    mkdir /etc/millstream
    echo MILLSTREAM_NODE_ID=1 >/etc/millstream/node.env
    systemctl daemon-reload
    systemctl enable --now millstream-node
    first_append tarball millstream
}

test_wheel() {
    python3 -m venv venv
    began=$(now_ms)
    venv/bin/pip install --no-index millstream-*.whl
    MILLSTREAM_DATA_DIR=data venv/bin/millstream-node &
    trap 'kill $!; wait $!' EXIT
    first_append "Python wheel" venv/bin/millstream

    venv/bin/pip install --no-index --no-compile --find-links dependencies millstream_client-*.whl
    venv/bin/python -c 'import millstream; print(millstream.Client().range("orders")[0].text("customer"))' | grep '^Ada$'
}

began=$(now_ms)
"test_$1"
