# Runs the tests for pull requests, and with the long ones each night and for a release.
name: Test

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:
    inputs:
      long: {type: boolean, default: false}
      area: {type: string, default: ""}

permissions:
  contents: read

jobs:
  # Each area is a job of its own, so that a failed one can be repeated alone.
  parts:
    runs-on: ubuntu-24.04
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v4
        with: {persist-credentials: false}
      - id: list
        env:
          AREA: ${{ inputs.area }}
        run: |
          names=${AREA:-quick $(python3 tests/support/suite/areas.py)}
          echo "names=$(jq -cn --arg names "$names" '$names | split(" ")')" >> "$GITHUB_OUTPUT"

  test:
    needs: parts
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env:
      AREA: ${{ matrix.part }}
      PGHERD_REQUIRE_TOOLS: "1"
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
      - if: matrix.part == 'quick'
        run: make test
      - if: matrix.part != 'quick'
        run: make test-system
      - if: matrix.part != 'quick' && inputs.long
        run: make test-long
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: failures-${{ matrix.part }}
          path: build/failures
          include-hidden-files: true
          retention-days: 14
