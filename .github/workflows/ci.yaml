# Runs the gate, for main with --full. For a tag, it builds the files of a release once, runs the release tier on them, and keeps them as
# artifacts. It publishes nothing, so it needs no secret and no permission to write. The work is in scripts that also run locally.
name: CI

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  gate:
    if: github.ref_type != 'tag'
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    container: &debian
      # Several suites use the packages of Debian 12. The packaged programs need a C library that is not older than its one.
      image: rust:1.100-bookworm
      # Tests with faults create namespaces and loop devices.
      options: --init --privileged --volume /dev:/dev
      env:
        CARGO_TARGET_DIR: /target
    steps:
      - &checkout
        uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          # For the nodes of earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - &node
        uses: actions/setup-node@6044e13b5dc448c55e2357c09f80417699197238 # v6.2.0
        with:
          node-version: 26
      - &micromamba
        uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
        with:
          init-shell: none
      - &prepare
        name: Let root use the runner's checkout, and install the tools
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE" && .ci/prepare
      - run: .ci/run advisories
      - run: .ci/run ${{ github.event_name == 'push' && '--full' || '' }} --time-limit 19800

  # The two commands of the README.
  platforms:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04-arm, macos-15]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - run: rustup toolchain install 1.100 --profile minimal --no-self-update && rustup default 1.100
      - run: deploy/local/run.sh --demo
      - run: cargo test --workspace --no-fail-fast

  packages:
    if: github.ref_type == 'tag'
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    container: *debian
    steps:
      - *checkout
      - *node
      - *micromamba
      - *prepare
      # These are the only suites that test the files for arm64.
      - run: .ci/run --release packages systemd dev-container hosts
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6
        with:
          name: packages-${{ runner.arch }}
          path: /target/packages
          if-no-files-found: error

  # The release tier takes longer than one job may, so each job runs every sixth suite.
  release:
    needs: packages
    strategy:
      fail-fast: false
      matrix:
        part: [0, 1, 2, 3, 4, 5]
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    container: *debian
    steps:
      - *checkout
      - *node
      - *micromamba
      - *prepare
      - name: Install the tools for go-redis and Jedis
        run: |
          apt-get install -qq --yes --no-install-recommends maven openjdk-17-jdk-headless
          source .ci/checks/tools.sh
          install_conda_tool go-nocgo 1.26
          dirname "$(command -v go)" >>"$GITHUB_PATH"
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7
        with:
          name: packages-X64
          path: /target/packages
      - name: Run the suites, and check that they have used the downloaded files
        run: |
          sums=$(sha256sum /target/packages/*)
          .ci/run --list | awk '$2 != "build" && NR % 6 == ${{ matrix.part }} { print $1 }' | xargs .ci/run --release --time-limit 19800
          sha256sum --check <<<"$sums"
