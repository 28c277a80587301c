# The image of penstock-relay: see docs/operations/docker.md. The build context is the repository's root directory.
ARG ROOTFS

FROM docker.io/library/debian:12 AS build
# More options for deploy/package, such as "--jobs 2".
ARG PACKAGE_OPTIONS=""
# GCC 16, CMake 4.4, Node.js 26 and Python 3.15, in a layer that survives changes of the sources.
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends ca-certificates
COPY --from=docker.io/mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/
COPY deploy/install-toolchain /src/deploy/
COPY deploy/lib/machine.sh deploy/lib/say.sh deploy/lib/toolchain.sh /src/deploy/lib/
RUN /src/deploy/install-toolchain /toolchain
ENV PATH=/toolchain/bin:$PATH
COPY . /src
# The base image's libraries are bundled, so they need their security updates.
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get upgrade --yes
RUN /src/deploy/package --only relay-rootfs --out /out $PACKAGE_OPTIONS && mkdir /rootfs && tar -xf /out/*.relay-rootfs.tar -C /rootfs

FROM scratch AS compiled
COPY --from=build /rootfs/ /

FROM scratch AS prebuilt
ADD rootfs.tar /

# buildah 1.28 ignores the default value of an ARG when it decides which stages to build.
FROM ${ROOTFS:-compiled}
LABEL org.opencontainers.image.title="Penstock relay" \
      org.opencontainers.image.description="Connects Penstock to databases, Kafka, Redis and RabbitMQ" \
      org.opencontainers.image.licenses="Apache-2.0"
ENV PATH=/opt/penstock/bin MARIADB_PLUGIN_DIR=/opt/penstock/lib/mariadb
USER 65532:65532
# Metrics and health checks.
EXPOSE 7426
CMD ["penstock-relay", "--config", "/etc/penstock/relay.yaml"]
