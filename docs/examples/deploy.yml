# .github/workflows/deploy.yml - a reusable workflow that locks, deploys and unlocks one environment.
#
# Replace OWNER with the account that hosts your copy of vlock, and TAG with a tag or commit of it.
on:
  workflow_call:
    inputs:
      target: {type: string, required: true}
env:
  VLOCK_URL: valkeys://locks.example
  VLOCK_USER: vlock
  VLOCK_PREFIX: "shop:"
  VLOCK_PASSWORD: ${{ secrets.LOCK_PASSWORD }}
jobs:
  lock:
    runs-on: ubuntu-latest
    steps:
      - uses: OWNER/vlock/packaging/github-action@TAG
        with: {name: "${{ inputs.target }}", mode: acquire, ttl: 1h, cacert: "${{ vars.LOCK_CA }}"}
  deploy:
    needs: lock
    runs-on: ubuntu-latest
    steps:
      - uses: OWNER/vlock/packaging/github-action@TAG
        with: {name: "${{ inputs.target }}", mode: check, cacert: "${{ vars.LOCK_CA }}"}
      - uses: actions/checkout@v5
      - run: exec vlock run -w 4m --owned "$VLOCK_NAME" -- make deploy TARGET=${{ inputs.target }}
  unlock:
    needs: [lock, deploy]
    if: always()
    runs-on: ubuntu-latest
    steps:
      - uses: OWNER/vlock/packaging/github-action@TAG
        with: {name: "${{ inputs.target }}", mode: release, cacert: "${{ vars.LOCK_CA }}"}
