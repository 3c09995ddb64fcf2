name: CI

on:
  push:
    branches: [main]
  pull_request:
  # Each night, and on request, the step explore runs in place of the others.
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

# A new commit of a pull request ends the run of the previous one.
concurrency:
  group: ${{ github.workflow }}-${{ github.head_ref || github.run_id }}
  cancel-in-progress: true

jobs:
  plan:
    name: list the steps
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - id: list
        run: |
          case $GITHUB_EVENT_NAME in
          push | pull_request) steps=$(bash .ci/run --list) ;;
          *) steps=explore ;;
          esac
          echo "steps=$(jq -cnR '[inputs]' <<<"$steps")" >>"$GITHUB_OUTPUT"

  linux:
    name: .ci/run ${{ matrix.step }}
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.plan.outputs.steps) }}
    runs-on: ubuntu-latest
    timeout-minutes: 120
    container:
      # .ci/run installs packages of Debian. This is the oldest Go that go.mod accepts.
      image: golang:1.27-bookworm
      # Tests create namespaces, mounts and TUN devices.
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the tests of upgrades build the last release
          persist-credentials: false
      - name: Let Git read a clone that belongs to another user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: bash .ci/run ${{ matrix.step }}
      - name: Print the inputs that fuzzing has found
        if: failure()
        run: git ls-files -z --others -- '*/testdata/fuzz/*' 'testdata/fuzz/*' | xargs -0 -r tail -v -n +1

  # This is no step of .ci/run, because it needs a Docker engine.
  compose:
    name: Docker Compose
    runs-on: ubuntu-latest
    timeout-minutes: 35
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: stable
      - run: go test -v -count=1 -timeout 30m ./internal/test/composetest
        env:
          MEMBERLIST_DOCKER_TESTS: "1"

  # This is no step of .ci/run, because it needs the internet.
  vulnerabilities:
    name: govulncheck in ${{ matrix.module }}
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        module: [., dropin, promcollector]
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: stable
      - run: go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...
        working-directory: ${{ matrix.module }}

  # These packages depend on behavior of the runtime that a Go release may change, such as the format of goroutine dumps.
  newest-go:
    name: long tests that depend on the Go runtime
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: stable
      - run: go test -count=1 -timeout 40m ./internal/test/delegatetest ./internal/util/task
        env:
          MEMBERLIST_LONG_TESTS: "1"

  other-systems:
    name: go test on ${{ matrix.os }}
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: stable
      - run: go test ./...
        env:
          CI: "" # as for users: a test that lacks a program is skipped
