# A tag vVERSION builds the packages, installs each on its system, and then publishes them. The steps are in config/release.
name: release
on:
  push:
    tags: ["v*"]
  # A trial, which publishes nothing.
  workflow_dispatch:
permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: { python-version-file: .python-version }
      - run: rustup default 1.100
      - name: Compare the tag with the version
        if: github.event_name == 'push'
        run: test "$GITHUB_REF_NAME" = "v$(cargo pkgid | sed 's/.*[#@]//')"
      - run: sudo apt-get update && sudo apt-get install --yes qemu-user gcc-mingw-w64-x86-64-win32
      - run: sudo sysctl -w net.ipv4.tcp_congestion_control=reno
      - run: config/release/build
      - uses: actions/upload-artifact@v7
        with: { name: packages, path: target/packages, if-no-files-found: error }

  install:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        system: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel, windows-2025]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with: { name: packages, path: packages }
      - uses: actions/setup-python@v7
        with: { python-version: "3.15" }
      - run: python config/release/install.py packages --system

  publish:
    needs: install
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: write
      packages: write
      id-token: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with: { name: packages, path: packages }
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - name: Publish the images
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          config/release/images packages "ghcr.io/${GITHUB_REPOSITORY,,}" --push --platform linux/amd64,linux/arm64 \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - run: mkdir wheels && cp packages/*.whl wheels
      - uses: pypa/gh-action-pypi-publish@release/v1
        with: { packages-dir: wheels, skip-existing: true }
      - name: Publish the downloads
        run: |
          gh release create "$GITHUB_REF_NAME" packages/* --verify-tag \
            --notes "[Changes and upgrade steps]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/docs/reference/changelog.md)"
