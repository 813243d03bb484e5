# Hosted runners have cgroup v2, where tests/node cannot start, so the container tests use kind.
name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  CARGO_INCREMENTAL: "0"
  CARGO_PROFILE_DEV_DEBUG: "0"

jobs:
  tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      - run: rustup default 1.100
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends openssh-server prometheus
      - name: Install Python
        run: echo "$(tests/tools/install python)/bin" >>"$GITHUB_PATH"
      # Tests of full disks need user namespaces, and so does Chromium's sandbox.
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: tests/run

  containers:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env:
      SERIN_TEST_BUILDER: docker
      SERIN_TEST_IMAGES: ${{ github.workspace }}/target/images
      SERIN_TEST_KUBECONFIG: ${{ github.workspace }}/target/kind.kubeconfig
      SERIN_TEST_LOAD_IMAGE: kind load image-archive --name serin
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      - run: rustup default 1.100
      # Runs every stage of the Dockerfile, with the official base images.
      - run: tests/tools/build-images "$SERIN_TEST_IMAGES"
      - run: kind create cluster --name serin --config tests/tools/kind.yaml --kubeconfig "$SERIN_TEST_KUBECONFIG" --wait 3m
      - run: tests/containers

  advisories:
    runs-on: ubuntu-24.04
    # A new advisory must not block unrelated changes.
    continue-on-error: true
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      - run: '"$(tests/tools/install cargo-deny)" check advisories'
