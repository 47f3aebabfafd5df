# Runs `npm run test:all` in parts, because one job would take over four hours. A flaky test fails its part.
name: Nightly

on:
  schedule:
    - cron: '17 1 * * *'
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    name: ${{ matrix.part }}
    strategy:
      # One run should show every failure.
      fail-fast: false
      matrix:
        part:
          - lint format unused types unit core unit-long
          - integration --shard=1/4
          - integration --shard=2/4
          - integration --shard=3/4
          - integration --shard=4/4
          - stores
          - nodes --shard=1/4
          - nodes --shard=2/4
          - nodes --shard=3/4
          - nodes --shard=4/4
          - nodes-debian-13
          - unit-node-oldest core-node-oldest readme-node-oldest
          - unit-node-newest core-node-newest readme-node-newest
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      # ci.yml explains the container, the checkout and the version of Go.
      image: node:24-bookworm
      options: --privileged --init --tmpfs /dev/shm:rw,exec,size=6g
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Let root use the checkout of the runner's user
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-go@v7
        with:
          go-version: '1.26'
          cache-dependency-path: tools/go/*/go.sum
      # Setup takes MinIO, Garage, buildah and Compose from conda-forge.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: npm run test:all -- --fail-on-flaky ${{ matrix.part }}

  simulation:
    name: simulation of recover
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: node:24-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # A release waits for this workflow, so its seeds are fixed. new-seeds.yml tries others. The model needs no etcd.
      - run: node tools/setup.cjs unit --then tools/soak/main.ts --recover --seed 0 --stories 100000
