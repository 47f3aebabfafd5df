# Publishes the packages, the image and the chart of a tag. All addresses derive from the name of the repository.
name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  nightly:
    uses: ./.github/workflows/nightly.yml

  release:
    needs: [ci, nightly]
    permissions:
      contents: write
      packages: write
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      # The smoke test of the arm64 executable builds an etcd.
      - uses: actions/setup-go@v7
        with:
          go-version: stable
          cache: false

      - name: Choose the version and the image name
        run: |
          version=$(node -p 'require("./package.json").version')
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::the tag is $GITHUB_REF_NAME, but package.json has the version $version"
            exit 1
          fi
          # Registries accept only lower-case names.
          printf '%s\n' "VERSION=$version" "IMAGE=ghcr.io/${GITHUB_REPOSITORY,,}" >> "$GITHUB_ENV"

      - name: Build the packages
        run: |
          sudo apt-get update
          sudo apt-get install --yes --no-install-recommends rpm qemu-user-static libstdc++6-arm64-cross
          npm run package

      - name: Build the chart
        run: |
          sed -i "s|^  repository: etcd-warden$|  repository: $IMAGE|" deploy/helm/etcd-warden/values.yaml
          helm package deploy/helm/etcd-warden --destination "$RUNNER_TEMP"
          cd packages
          # Helm gives the chart the file name of the npm package.
          cp "$RUNNER_TEMP/etcd-warden-$VERSION.tgz" "helm-chart-$VERSION.tgz"
          sha256sum "helm-chart-$VERSION.tgz" >> SHA256SUMS

      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - name: Publish the image and the chart
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          docker buildx build --push --platform linux/amd64,linux/arm64 --tag "$IMAGE:$VERSION" \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
            --label "org.opencontainers.image.version=$VERSION" \
            --label "org.opencontainers.image.revision=$GITHUB_SHA" .
          helm push "$RUNNER_TEMP/etcd-warden-$VERSION.tgz" "oci://$IMAGE/charts"

      - name: Publish the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          gh release create "$GITHUB_REF_NAME" packages/* --verify-tag --title "etcd-warden $VERSION" --generate-notes \
            --notes "Image: \`$IMAGE:$VERSION\`. Chart: \`oci://$IMAGE/charts/etcd-warden\`, version $VERSION. Before an upgrade, read the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md)."
