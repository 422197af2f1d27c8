# Looks for new faults once a week, with a random seed. A failure is a finding, and the log has its seed.
name: Search

on:
  schedule:
    - cron: '23 3 * * 0'
  workflow_dispatch:
    inputs:
      seed:
        description: The seed of an earlier search. Leave it empty for a random one.
        required: false

permissions:
  contents: read

jobs:
  search:
    runs-on: ubuntu-latest
    timeout-minutes: 270 # tests/run.sh stops the tests after four hours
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
      - run: sh tests/run.sh --search
        env:
          VLOCK_TEST_SEED: ${{ inputs.seed }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: findings
          path: |
            build/*/tests/results/*.tap
            build/fuzz/*-*
            !build/fuzz/found-*
