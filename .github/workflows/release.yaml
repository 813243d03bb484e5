# A tag vX.Y.Z makes a release. The steps are in deploy/release, and deploy/README.md describes them.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: deploy/release check "$GITHUB_REF_NAME"

  program:
    needs: check
    strategy:
      matrix:
        # A program needs the glibc that it was built with. That of Debian 12 is older than that of the runner.
        include:
          - { runner: ubuntu-24.04, container: "rust:1.100-bookworm" }
          - { runner: ubuntu-24.04-arm, container: "rust:1.100-bookworm" }
          - { runner: macos-15-intel, container: "" }
          - { runner: macos-15, container: "" }
    runs-on: ${{ matrix.runner }}
    container: ${{ matrix.container }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - if: runner.os == 'macOS'
        run: rustup default 1.100
      # The runner's user owns the checkout, and the container runs as root.
      - if: runner.os == 'Linux'
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: deploy/release program
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: program-${{ runner.os }}-${{ runner.arch }}
          path: dist/*.tar.gz
          if-no-files-found: error

  image:
    needs: program
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: program-${{ runner.os }}-${{ runner.arch }}
          path: dist
      - run: deploy/release image --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: image-${{ runner.arch }}
          path: dist/*.tar
          if-no-files-found: error

  # Only this job may write and sign. It compiles nothing, so no build script of a dependency runs in it.
  publish:
    needs: image
    runs-on: ubuntu-24.04
    permissions:
      contents: write # the release and its files
      packages: write # the image and the chart
      id-token: write # the certificate for keyless signatures
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          path: dist
          merge-multiple: true
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      # buildah, helm and cosign all read the credentials of Docker.
      - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
        env:
          TOKEN: ${{ github.token }}
      - run: deploy/release publish "ghcr.io/$GITHUB_REPOSITORY"
      - run: deploy/release notes | gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file - dist/*
        shell: bash
        env:
          GH_TOKEN: ${{ github.token }}
