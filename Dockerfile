# The Penstock image: see docs/operations/docker.md.
#
#   docker build -t localhost/penstock:0.2.0 .    compiles Penstock in a Debian container
#   deploy/package --only image                   uses this machine's build, with ROOTFS=prebuilt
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
RUN /src/deploy/package --only rootfs --out /out $PACKAGE_OPTIONS && mkdir /rootfs && tar -xf /out/*.rootfs.tar -C /rootfs

FROM scratch AS compiled
COPY --from=build /rootfs/ /

FROM scratch AS prebuilt
ADD rootfs.tar /

# buildah 1.28 ignores the default value of an ARG when it decides which stages to build.
FROM ${ROOTFS:-compiled}
LABEL org.opencontainers.image.title="Penstock" \
      org.opencontainers.image.description="A durable, distributed task queue" \
      org.opencontainers.image.licenses="Apache-2.0"
ENV PATH=/opt/penstock/bin:/usr/local/bin:/usr/bin:/bin
USER 65532:65532
WORKDIR /var/lib/penstock
# Keeps tasks out of the container's writable layer.
VOLUME /var/lib/penstock
# gRPC; metrics and health checks; dashboard and HTTP API.
EXPOSE 7420 7421 7423
CMD ["penstock-broker", "--config", "/etc/penstock/broker.yaml"]
