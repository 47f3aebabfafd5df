# Runs the checks of `.ci/run` in parts.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    name: ${{ matrix.part }}
    strategy:
      # One run should show every failure.
      fail-fast: false
      matrix:
        part:
          - npm test
          - npm run test:slow -- unit-long
          - npm run test:slow -- integration --shard=1/3
          - npm run test:slow -- integration --shard=2/3
          - npm run test:slow -- integration --shard=3/3
          - npm run test:slow -- nodes --shard=1/2
          - npm run test:slow -- nodes --shard=2/2
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      # Setup unpacks Debian packages. The test nodes need root and namespaces. Docker's own /dev/shm is noexec, so
      # tests would not use it.
      image: node:24-bookworm
      options: --privileged --init --tmpfs /dev/shm:rw,exec,size=6g
    steps:
      - uses: actions/checkout@v7
        with:
          # The upgrade tests run earlier commits.
          fetch-depth: 0
          persist-credentials: false
      - name: Let root use the checkout of the runner's user
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-go@v7
        with:
          # Go builds the servers under test, and 1.27 has another HTTP/2 implementation. All workflows use the minor
          # version that the tests have passed with.
          go-version: '1.26'
          cache-dependency-path: tools/go/*/go.sum
      # The directory of a binary that Go builds ends with a version and a hash of its pins. The nightly workflow builds them anew.
      - uses: actions/cache@v5
        with:
          path: ~/.cache/etcd-warden/tools/*.*.*-[0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f]
          key: go-binaries-${{ runner.arch }}-${{ strategy.job-index }}-${{ hashFiles('tools/go/**', 'tools/setup/**') }}
      - run: ${{ matrix.part }}
