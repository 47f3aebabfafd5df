# Repeats the base images of /Dockerfile for Dependabot, which cannot read them from build arguments. Nothing builds
# this file. When Dependabot changes it, a test fails until /Dockerfile and docs/reference/install.md have the same images.
FROM docker.io/library/node:24-trixie-slim
FROM docker.io/library/debian:trixie-slim
FROM gcr.io/distroless/nodejs24-debian13:nonroot
