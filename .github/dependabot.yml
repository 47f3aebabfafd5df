# The cooldown gives others a week to find a malicious release. Security updates do not wait for it.
version: 2
updates:
  - package-ecosystem: npm
    directory: /
    schedule:
      interval: weekly
    cooldown:
      default-days: 7
    versioning-strategy: increase
    ignore:
      # The types follow the pinned Node of tools/node.
      - dependency-name: '@types/node'
        update-types: [version-update:semver-major]
    groups:
      runtime:
        dependency-type: production
        update-types: [minor, patch]
      development:
        dependency-type: development
        update-types: [minor, patch]

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: weekly
    cooldown:
      default-days: 7
    groups:
      actions:
        patterns: ['*']

  - package-ecosystem: docker
    directory: /.github/base-images
    schedule:
      interval: weekly
    cooldown:
      default-days: 7
