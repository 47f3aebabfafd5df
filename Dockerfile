# The image has no development dependencies, and runs as a non-root user. Its only tools are a static busybox and flock.

# Set these with --build-arg to use a mirror, or to pin digests (docs/reference/install.md).
ARG BUILD_IMAGE=docker.io/library/node:24-trixie-slim
ARG TOOLS_IMAGE=docker.io/library/debian:trixie-slim
ARG RUNTIME_IMAGE=gcr.io/distroless/nodejs24-debian13:nonroot

FROM ${BUILD_IMAGE} AS build
WORKDIR /build
COPY package.json package-lock.json .npmrc ./
COPY tools/node tools/node
# The bundler is the only development dependency needed. Its version and checksum come from package-lock.json.
RUN npm ci --ignore-scripts --omit=dev \
 && npm install --no-save --save-prod --omit=dev --ignore-scripts "esbuild@$(node -p 'require("./package.json").devDependencies.esbuild')"
COPY tools/package tools/package
COPY src src
COPY LICENSE ./
RUN node tools/package/program.ts program
COPY bin program/bin
COPY config program/config
COPY LICENSE deploy/helm/etcd-warden/files/keep-running.cjs program/
# bin/etcd-warden starts with /usr/bin/env, which the image lacks. This script is the command for `kubectl exec`.
RUN printf '#!/bin/sh\nexec /nodejs/bin/node /app/bin/etcd-warden "$@"\n' > etcd-warden && chmod 755 etcd-warden
# The image's user must be able to read the files, whatever the umask of the checkout was.
RUN chmod -R a+rX program && chmod 755 tools/package/etcd-warden-sidecar
RUN mkdir -m 755 empty

FROM ${TOOLS_IMAGE} AS tools
RUN apt-get update && apt-get install --yes --no-install-recommends busybox-static

FROM ${RUNTIME_IMAGE}
# A drill starts its etcd through a shell. On Kubernetes, busybox also copies the etcd binary out of the etcd image, which has no tools.
COPY --from=tools /usr/bin/busybox /bin/sh
COPY --from=tools /usr/bin/busybox /bin/busybox
COPY --from=tools /usr/share/doc/busybox-static/copyright /usr/share/doc/busybox-static/copyright
# A printed rollback runs `flock FILE true` to detect a running etcd. Debian's busybox has no flock, and flock cannot run a shell builtin.
COPY --from=tools /usr/bin/flock /usr/bin/true /usr/bin/
COPY --from=tools /usr/share/doc/util-linux/copyright /usr/share/doc/util-linux/copyright
COPY --from=tools /usr/share/doc/coreutils/copyright /usr/share/doc/coreutils/copyright
WORKDIR /app
COPY --from=build /build/program .
COPY --from=build /build/etcd-warden /build/tools/package/etcd-warden-sidecar /usr/local/bin/
# Docker gives a new volume the owner of the directory that it is mounted on.
COPY --from=build --chown=65532:65532 /build/empty /var/lib/etcd-warden
LABEL org.opencontainers.image.title="etcd-warden" \
      org.opencontainers.image.description="Keeps etcd clusters backed up, restorable and within their quota" \
      org.opencontainers.image.licenses="Apache-2.0"
ENV NODE_ENV=production
# This selects the warnings and hints for a container.
ENV ETCD_WARDEN_IN_IMAGE=1
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
# A numeric UID lets Kubernetes verify that the user is not root.
USER 65532:65532
EXPOSE 9378
# The image has no curl, so etcd-warden probes its own health endpoint.
HEALTHCHECK --interval=30s --timeout=5s --start-period=20s CMD ["/nodejs/bin/node", "bin/etcd-warden", "healthcheck"]
ENTRYPOINT ["/nodejs/bin/node", "bin/etcd-warden"]
CMD ["run"]
