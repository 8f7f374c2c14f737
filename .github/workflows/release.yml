# Publishes the packages and the image of a tag. CONTRIBUTING.md says how to make a release.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  package:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Refuse a tag that differs from the version
        run: packaging/version "$GITHUB_REF_NAME"
      - run: .ci/install-rust
      - run: sudo apt-get update -q && sudo apt-get install -q -y busybox-static nftables
      - run: packaging/package tarball deb image
      - run: tests/trials/package/run image
      - uses: actions/upload-artifact@v4
        with:
          name: packages-${{ matrix.runner }}
          path: target/package/
          if-no-files-found: error

  # Only this job may write, and it runs no code of a dependency.
  publish:
    needs: package
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      BOSUN_DOWNLOAD_URL: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}
      IMAGE: ghcr.io/${{ github.repository }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          pattern: packages-*
          merge-multiple: true
          path: target/package/
      - run: packaging/package installer
      - run: docker login "${IMAGE%%/*}" --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
      - run: packaging/push-image "$IMAGE"
      # Last, so that the notes name only what exists. gh publishes the release after it has uploaded all files.
      - name: Publish the release
        run: |
          pages=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME
          gh release create "$GITHUB_REF_NAME" target/package/* --verify-tag --title "Bosun ${GITHUB_REF_NAME#v}" --notes-file - <<END
          Read the [changelog]($pages/CHANGELOG.md) before you upgrade. [Install]($pages/docs/start/install.md) with:

              curl -fsSL $BOSUN_DOWNLOAD_URL/install.sh | sudo sh

          The image is \`${IMAGE,,}:${GITHUB_REF_NAME#v}\`.
          END
