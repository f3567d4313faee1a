# Runs the tests for pull requests, and with the long ones for a release.
name: Test

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:
    inputs:
      long: {type: boolean, default: false}

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # Several tests take programs from Debian's archive. Local pods need namespaces and mounts, and keep their files in
    # /dev/shm.
    container:
      image: debian:bookworm
      options: --privileged --init --shm-size=10g
    steps:
      - name: Install Git
        run: |
          apt-get update -qq && apt-get install -qq -y --no-install-recommends ca-certificates git
          git config --system safe.directory '*'
      - uses: actions/checkout@v4
        # Some tests run the previous release from the history.
        with: {persist-credentials: false, fetch-depth: 0}
      - uses: actions/setup-go@v5
        with: {go-version: "1.26", cache: false}
      - uses: actions/setup-node@v4
        with: {node-version: 20}
      - run: .ci/packages
      - run: .ci/run
      - if: inputs.long
        run: make test-long
