# A worker image with a shell, for command handlers: see docs/operations/docker.md.
ARG PENSTOCK=localhost/penstock:0.2.0
ARG BASE=docker.io/library/debian:13-slim

FROM ${PENSTOCK} AS penstock

FROM ${BASE}
COPY --from=penstock /opt/penstock /opt/penstock
COPY --from=penstock /etc/penstock /etc/penstock
COPY --from=penstock --chown=65532:65532 /var/lib/penstock /var/lib/penstock
RUN groupadd --gid 65532 penstock && useradd --uid 65532 --gid 65532 --home-dir /var/lib/penstock penstock
# Install your handlers' packages here. Add ca-certificates if the broker's certificate is from a public CA.
ENV PATH=/opt/penstock/bin:$PATH
USER 65532:65532
WORKDIR /var/lib/penstock
CMD ["penstock-worker", "--config", "/etc/penstock/worker.yaml"]
