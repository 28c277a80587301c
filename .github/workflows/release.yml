# Builds and tests the release artifacts, and attaches them to the workflow run. It publishes nothing.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  artifacts:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      # The artifacts run on this release of Debian and newer ones.
      image: debian:12
      # The tests start containers of their own.
      options: --privileged --cgroupns=host
    defaults:
      run:
        shell: bash
    steps:
      - name: Install git and the test tools
        run: |
          apt-get update
          apt-get upgrade --yes
          apt-get install --yes --no-install-recommends ca-certificates curl git mmdebstrap runc umoci
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check that the tag matches the project version
        if: github.ref_type == 'tag'
        run: |
          version=${GITHUB_REF_NAME#v}
          if ! grep -qF "project(Penstock VERSION $version " CMakeLists.txt; then
            echo "::error::Tag $GITHUB_REF_NAME does not match the version in CMakeLists.txt."
            exit 1
          fi
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Install the toolchain
        run: |
          deploy/install-toolchain /toolchain
          echo /toolchain/bin >>"$GITHUB_PATH"
      - uses: actions/setup-go@v6
        with:
          go-version-file: client/go/go.mod
          cache: false
      - name: Build the artifacts
        run: deploy/package
      - name: Test the artifacts
        env:
          PENSTOCK_BUILD: build/release
          PENSTOCK_ARTIFACTS: build/packages
        run: python3 -m unittest discover --verbose --start-directory tests/release/artifacts --pattern '*_test.py'
      - uses: actions/upload-artifact@v4
        with:
          name: penstock-linux-amd64
          path: build/packages
          if-no-files-found: error
          compression-level: 0
