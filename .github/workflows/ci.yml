# The linters and the tests, for each push to a branch and each pull request. For a tag, release.yml calls this.
name: CI

on:
  push:
    branches: ['**']
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # Together, these parts run what `sh .ci/run` does. tests/project/suite.bats checks that no label is missing.
  ci:
    name: ${{ matrix.part }}
    strategy:
      fail-fast: false
      matrix:
        part: [lint, quick, unit, cli, local, lock, project, run, server, session]
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: debian:12
      # The tests need an init that reaps orphans, and namespaces and ptrace of their own.
      options: --init --privileged
    steps:
      # Without git, the next step would fetch a tarball.
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests build the releases from the history
          persist-credentials: false
      - run: sh .ci/run ${{ matrix.part }}

  # Debian has no actionlint, so tests/lint.sh leaves it out in the part `lint`.
  actionlint:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: docker://rhysd/actionlint:1.7.7
