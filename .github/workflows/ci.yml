# Checks and tests every change. Weekly and for a tag, it adds the repeats and the containers' tests.
# Weekly, it also tries the newest libraries, and looks for advisories.
# For a tag, it also builds the packages and the images, and keeps them as artifacts. It publishes nothing.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "23 3 * * 1"

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # As root on Debian, the scripts install the system packages that the tests need.
    container:
      image: python:3.14-bookworm
      # Tests mount a small disk and make network namespaces. Docker's default capabilities, seccomp filter and AppArmor profile
      # forbid that. Ubuntu's own limit on user namespaces doesn't apply to root in a privileged container.
      # GitHub sets the variable CI, so these tests fail here if they lack the right.
      options: --init --shm-size 1g --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # tests run the code of earlier releases
          persist-credentials: false
      # The checkout belongs to the runner's user, so git would refuse it to root.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run ${{ (github.event_name == 'schedule' || github.ref_type == 'tag') && '--all' || '--ci' }}

  compose:
    if: github.event_name == 'schedule' || github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # a test upgrades from the last release
          persist-credentials: false
      # Without an engine, the tests would be skipped.
      - run: docker info && docker compose version
      # Chromium's sandbox needs user namespaces, which Ubuntu's AppArmor keeps from users other than root.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      # The tests pull no image that is optional.
      - run: docker compose -f docker-compose.prod.yml --profile observability pull grafana prometheus
      - run: scripts/test tests/compose --junitxml "$RUNNER_TEMP/compose.xml"
      - name: Check that no test was skipped
        run: |
          grep -F '<testcase' "$RUNNER_TEMP/compose.xml" > /dev/null
          if grep -o '<skipped [^>]*>' "$RUNNER_TEMP/compose.xml"; then exit 1; fi

  upstream:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The images' system.
    container:
      image: python:3.14-trixie
      options: --init --shm-size 1g
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # tests run the code of earlier releases
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: scripts/upstream

  packages:
    if: github.ref_type == 'tag'
    needs: [test, compose]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # tests run the code of earlier releases
          persist-credentials: false
      - name: Check that the tag names the version
        run: grep -xF "version = \"${GITHUB_REF_NAME#v}\"" pyproject.toml
      - run: scripts/release
      - uses: actions/upload-artifact@v7
        with:
          name: packages
          path: dist/
          if-no-files-found: error

  images:
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      matrix:
        program: [api, worker]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: docker/setup-qemu-action@v4
        with:
          platforms: arm64
      - uses: docker/setup-buildx-action@v4
      - id: version
        run: echo "number=${GITHUB_REF_NAME#v}" >> "$GITHUB_OUTPUT"
      # The archive has the image for both platforms, each with its SBOM.
      - uses: docker/build-push-action@v7
        with:
          context: .
          file: Dockerfile.${{ matrix.program }}
          platforms: linux/amd64,linux/arm64
          tags: image-processor-${{ matrix.program }}:${{ steps.version.outputs.number }}
          sbom: true
          outputs: type=oci,dest=${{ runner.temp }}/image-processor-${{ matrix.program }}.tar
      - uses: actions/upload-artifact@v7
        with:
          path: ${{ runner.temp }}/image-processor-${{ matrix.program }}.tar
          archive: false
          if-no-files-found: error
