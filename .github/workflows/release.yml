# Pushing a tag vX.Y.Z tests, builds and publishes that release. CONTRIBUTING.md has the steps.
name: Release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+'] # not v1, which moves

permissions: {}

jobs:
  test:
    uses: ./.github/workflows/ci.yml
    permissions:
      contents: read

  build:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    permissions:
      contents: read
    container: debian:12 # the oldest Debian that the packages are for
    steps:
      # Without git, the next step would fetch a tarball.
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: sh packaging/publish.sh check "$GITHUB_REF_NAME"
      - run: sh packaging/release.sh
      - uses: actions/upload-artifact@v7
        with:
          name: dist
          path: |
            build/dist
            !build/dist/github-action
          if-no-files-found: error
          overwrite: true # when the job is run again

  publish:
    needs: [test, build]
    runs-on: ubuntu-latest
    timeout-minutes: 30
    permissions:
      contents: write # the release, and the tag vX
      packages: write # the image
      id-token: write # to sign the attestations
      attestations: write
    steps:
      - uses: actions/checkout@v5 # keeps the token, for the push of vX
      - uses: actions/download-artifact@v8
        with:
          name: dist
          path: build/dist
      - run: sh packaging/publish.sh draft "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
      - id: image
        run: sh packaging/publish.sh image "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
          # The token goes only to the registry of the GitHub that has issued it.
          VLOCK_REGISTRY: ${{ github.server_url == 'https://github.com' && 'ghcr.io' || vars.VLOCK_REGISTRY }}
      # There is no digest if the release is published already. Most private repositories cannot attest.
      - name: Attest the files
        if: steps.image.outputs.digest && !github.event.repository.private
        uses: actions/attest@v4
        with:
          subject-checksums: build/dist/SHA256SUMS
      - name: Attest the image
        if: steps.image.outputs.digest && !github.event.repository.private
        uses: actions/attest@v4
        with:
          subject-name: ${{ steps.image.outputs.name }}
          subject-digest: ${{ steps.image.outputs.digest }}
          create-storage-record: false
      - run: sh packaging/publish.sh finish "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
