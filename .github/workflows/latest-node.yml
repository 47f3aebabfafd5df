# Runs the tests of the newest pinned Node on the latest release that exists, because the npm package refuses none.
# A change in Node can fail it at any time, so no release waits for it.
name: Latest Node

on:
  schedule:
    - cron: '17 3 * * 1'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    name: latest Node
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      # This tag follows the latest release of Node. ci.yml explains the container, the checkout and the version of Go.
      image: node:current-bookworm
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
      - name: Let setup use the Node of the image as node-newest
        run: |
          node --version
          install -D "$(command -v node)" "$RUNNER_TEMP/tools/node-newest/node"
          echo "ETCD_WARDEN_TOOLS=$RUNNER_TEMP/tools" >>"$GITHUB_ENV"
      - run: npm run test:integration -- test/integration/node-releases.test.ts
      - if: ${{ !cancelled() }}
        run: npm run test:all -- unit-node-newest core-node-newest readme-node-newest
