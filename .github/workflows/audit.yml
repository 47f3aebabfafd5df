# Reports advisories for the packages that etcd-warden ships. One can appear on any day, even without a fix, so no
# release waits for this workflow.
name: Audit

on:
  schedule:
    - cron: '37 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  audit:
    name: runtime packages
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    container:
      image: node:24-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # This reads the lockfile, and installs nothing.
      - run: npm audit --omit=dev --package-lock-only
