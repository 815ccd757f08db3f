# Builds the packages for a tag such as v0.7.0, and attaches them to its release with SHA256SUMS.
name: release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Compare the tag with the version
        run: |
          version=$(sed -n 's/^version = "\(.*\)"/\1/p' pyproject.toml)
          [ "$GITHUB_REF_NAME" = "v$version" ] || { echo "The tag is $GITHUB_REF_NAME; expected v$version"; exit 1; }
      - name: Install the tools of the build
        run: |
          sudo apt-get update
          sudo apt-get install -y python3-venv make gcc libc6-dev rpm gcc-aarch64-linux-gnu libc6-dev-arm64-cross
      - run: make dist
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: dist/
          if-no-files-found: error
          compression-level: 0

  # A job of its own, so that nothing which the build downloads runs with the right to write.
  attach:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: packages
      - run: sha256sum --check SHA256SUMS
      - name: Attach the packages to the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          if gh release view "$GITHUB_REF_NAME" > /dev/null 2>&1; then
            gh release upload "$GITHUB_REF_NAME" --clobber ./*
          else
            gh release create "$GITHUB_REF_NAME" --verify-tag --title "Vigil ${GITHUB_REF_NAME#v}" \
              --notes "The release notes are in docs/releases/${GITHUB_REF_NAME#v}.md." ./*
          fi
