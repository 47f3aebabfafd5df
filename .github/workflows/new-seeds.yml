# Searches for stories that break the simulation of `recover`. It finds one about every third night, so no release
# waits for it. docs/reference/recovery.md says what to do with such a story.
name: New seeds

on:
  schedule:
    - cron: '47 1 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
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
      # Each run has a million seeds of its own, and a rerun repeats them. Seeds have 32 bits, and those below
      # 100 million were used during development.
      - run: node tools/setup.cjs unit --then tools/soak/main.ts --recover --minutes 20 --seed $(( (GITHUB_RUN_NUMBER % 4000 + 100) * 1000000 ))
