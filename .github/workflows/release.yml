# Publishes the packages, the image, the chart and the manifests of a tag. All addresses derive from the name of the repository.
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

  # This job runs third-party code: npm packages, Go modules and Docker's actions. Its token can only read.
  # The tests run even more of it, and could replace the artifact, so they must have ended.
  build:
    needs: [ci, nightly]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
          # A release restores no cache that other runs have written.
          package-manager-cache: false
      # The smoke test of the arm64 executable builds an etcd.
      - uses: actions/setup-go@v7
        with:
          go-version: '1.26'
          cache: false

      - name: Choose the version and the image name
        run: |
          version=$(node -p 'require("./package.json").version')
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::the tag is $GITHUB_REF_NAME, but package.json has the version $version"
            exit 1
          fi
          # Registries accept only lower-case names.
          printf '%s\n' "VERSION=$version" "IMAGE=ghcr.io/${GITHUB_REPOSITORY,,}" \
            "DOCS=${GITHUB_SERVER_URL:-https://github.com}/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/docs" >> "$GITHUB_ENV"

      # Every package has the rules. docs/reference/alerts.md has the same command, for a build from a checkout.
      - name: Link the alerts to their runbook
        run: |
          sed -i -E "s|^( +)runbook: docs/(.*)|&\n\1runbook_url: $DOCS/\2|" deploy/prometheus/etcd-warden.rules.yaml

      - name: Build the packages
        run: |
          sudo apt-get update
          sudo apt-get install --yes --no-install-recommends rpm qemu-user-static libstdc++6-arm64-cross
          npm run package

      # The npm package has deploy/ too. It is built first, so that it does not depend on the image name.
      - name: Name the image in the chart, the manifests and the Compose file
        run: |
          cd deploy
          sed -i "s|^  repository: etcd-warden$|  repository: $IMAGE|" helm/etcd-warden/values.yaml
          sed -i "s|^annotations:$|&\n  etcd-warden/runbook-url: $DOCS|" helm/etcd-warden/Chart.yaml
          sed -i -e "s|image: etcd-warden:$VERSION$|image: $IMAGE:$VERSION|" \
            -e 's|build the image (docker build .), push it to your registry, and set its name|check that your nodes can pull the image|' \
            -e '/# EDIT: your registry/d' kubernetes/*.yaml sidecar/*.yaml helm/etcd-warden/examples/*.yaml
          sed -i -e "s|&etcd-warden-image etcd-warden$|\&etcd-warden-image $IMAGE:$VERSION|" \
            -e '/# You build this image/d' -e '/pull_policy: never/d' compose/compose.override.yaml

      - name: Package the chart and the manifests
        run: |
          helm package deploy/helm/etcd-warden --destination "$RUNNER_TEMP"
          # One archive keeps the paths that the manual and the files themselves use.
          tar --create --gzip --owner=0 --group=0 --file "packages/deploy-$VERSION.tar.gz" deploy
          cd packages
          # Helm gives the chart the file name of the npm package.
          cp "$RUNNER_TEMP/etcd-warden-$VERSION.tgz" "helm-chart-$VERSION.tgz"
          sha256sum "helm-chart-$VERSION.tgz" "deploy-$VERSION.tar.gz" >> SHA256SUMS

      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - name: Build the image
        run: |
          docker buildx build --output type=oci,dest=image.tar --platform linux/amd64,linux/arm64 \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
            --label "org.opencontainers.image.version=$VERSION" \
            --label "org.opencontainers.image.revision=$GITHUB_SHA" .

      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: |
            packages
            image.tar
          if-no-files-found: error
          compression-level: 0
          retention-days: 7

  # This job may publish. It has no checkout, runs only the runner's own tools, and treats the artifact as data.
  release:
    needs: [ci, nightly, build]
    permissions:
      contents: write
      packages: write
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      # The names come from the tag, so that the build cannot choose what is overwritten.
      - name: Choose what to publish
        run: |
          printf '%s\n' "VERSION=${GITHUB_REF_NAME#v}" "IMAGE=ghcr.io/${GITHUB_REPOSITORY,,}" >> "$GITHUB_ENV"

      - uses: actions/download-artifact@v8
        with:
          name: release
          path: built

      - name: Check the packages
        run: |
          cd built/packages
          sha256sum --check --strict SHA256SUMS
          # Helm takes the address of a chart from the chart itself.
          chart=$(helm show chart "helm-chart-$VERSION.tgz")
          if ! grep -qxF 'name: etcd-warden' <<< "$chart" || ! grep -qxF "version: $VERSION" <<< "$chart"; then
            echo "::error::the chart is not etcd-warden $VERSION"
            exit 1
          fi

      - name: Publish the image and the chart
        env:
          TOKEN: ${{ github.token }}
        run: |
          skopeo login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          skopeo copy --all --preserve-digests oci-archive:built/image.tar "docker://$IMAGE:$VERSION"
          helm push "built/packages/helm-chart-$VERSION.tgz" "oci://$IMAGE/charts"

      - name: Publish the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          gh release create "$GITHUB_REF_NAME" built/packages/* --verify-tag --title "etcd-warden $VERSION" --generate-notes \
            --notes "Image: \`$IMAGE:$VERSION\`. Chart: \`oci://$IMAGE/charts/etcd-warden\`, version $VERSION. Manifests and Compose file for that image: \`deploy-$VERSION.tar.gz\`. Before an upgrade, read the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md)."
