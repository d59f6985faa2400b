# Runs the gate, after a push with --full, and for a tag builds the files of a release as artifacts of the run. It publishes nothing, so it needs no secret
# and no permission to write. The work is in scripts that also run locally.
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
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    container:
      # Several suites use the packages of Debian 12.
      image: rust:1.95-bookworm
      # Tests with faults create namespaces and loop devices.
      options: --init --privileged --volume /dev:/dev
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          # For the node of the last release.
          fetch-depth: 0
          persist-credentials: false
      - name: Let root use the runner's checkout
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@6044e13b5dc448c55e2357c09f80417699197238 # v6.2.0
        with:
          node-version: 22
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/prepare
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
      - run: rustup toolchain install 1.95 --profile minimal --no-self-update && rustup default 1.95
      - run: deploy/local/run.sh --demo
      - run: cargo test --workspace --no-fail-fast

  packages:
    if: github.ref_type == 'tag'
    needs: [gate, platforms]
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    # The programs need a C library that is not older than that of the build.
    container: rust:1.95-bookworm
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - name: Let root use the runner's checkout
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/prepare
      - run: deploy/bench/pgo.sh
      - run: MILLSTREAM_NODE=target/pgo/millstream-node deploy/package.sh
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6
        with:
          name: packages-${{ runner.arch }}
          path: target/packages
          if-no-files-found: error

  image:
    if: github.ref_type == 'tag'
    needs: [gate, platforms]
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - run: deploy/image.sh
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6
        with:
          name: image-${{ runner.arch }}
          path: target/packages
          if-no-files-found: error
