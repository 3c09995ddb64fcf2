name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

# A new commit of a pull request ends the run of the previous one.
concurrency:
  group: ${{ github.workflow }}-${{ github.head_ref || github.run_id }}
  cancel-in-progress: true

jobs:
  linux:
    name: .ci/run
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      # .ci/run installs packages of Debian. This is the oldest Go that go.mod accepts.
      image: golang:1.26-bookworm
      # Tests create network namespaces and TUN devices.
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests of upgrades build earlier versions
          persist-credentials: false
      - name: Let Git read a clone that belongs to another user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: bash .ci/run

  other-systems:
    name: go test on ${{ matrix.os }}
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: stable
      - run: go test ./...
        env:
          CI: "" # as for users: a test that lacks a program is skipped
