# .github/workflows/push.yml - a GitHub matrix with one lock for each environment. It calls deploy.yml.
#
# To deploy staging before production, replace the matrix by two jobs that call deploy.yml, and give
# the second `needs: staging`.
on: push
jobs:
  environment:
    strategy:
      fail-fast: false
      matrix:
        target: [staging, production]
    uses: ./.github/workflows/deploy.yml
    with:
      target: ${{ matrix.target }}
    secrets: inherit
