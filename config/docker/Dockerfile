# Two images that can replace Apache Kafka's:
#   for production: docker build -f config/docker/Dockerfile -t klamm .
#   for tests:      docker build -f config/docker/Dockerfile --target test -t klamm:8.0.0 .
FROM rust:1.100-slim-bookworm AS build
WORKDIR /source
COPY Cargo.toml Cargo.lock ./
COPY benches benches
COPY src src
COPY config/klamm.toml config/
# For `klamm --version`: --build-arg KLAMM_COMMIT=$(git rev-parse --short HEAD)
ARG KLAMM_COMMIT
RUN cargo build --profile dist --locked

# config/release/images replaces this stage with the programs of a release.
FROM scratch AS program
ARG TARGETARCH
COPY --from=build /source/target/dist/klamm /$TARGETARCH/

# The broker can write only to directories for data, so the root file system may be read-only.
FROM debian:bookworm-slim AS production
# For buckets and identity providers.
COPY --from=rust:1.100-slim-bookworm /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
RUN useradd --uid 1000 --gid 0 --no-create-home klamm
ARG TARGETARCH
COPY --from=program /$TARGETARCH/klamm /usr/local/bin/
COPY config/docker/run /etc/kafka/docker/run
COPY config/docker/environment /etc/kafka/docker/environment
COPY config/docker/volumes /etc/kafka/docker/volumes
COPY config/docker/kafka-storage /opt/kafka/bin/kafka-storage
RUN cd /opt/kafka/bin && ln -s kafka-storage kafka-storage.sh && ln -s /etc/kafka/docker/run kafka-server-start \
    && ln -s kafka-server-start kafka-server-start.sh
COPY config/docker/tools /etc/kafka/docker/tools
RUN for name in kafka-topics kafka-broker-api-versions cub nc; do ln -s /etc/kafka/docker/tools /usr/bin/$name; done \
    && for name in kafka-topics kafka-broker-api-versions; do ln -s /etc/kafka/docker/tools /opt/kafka/bin/$name.sh; done \
    && mkdir -p /opt/bitnami/kafka && ln -s /opt/kafka/bin /opt/bitnami/kafka/bin
RUN ln -s kafka /etc/confluent && ln -s /opt/kafka/bin/kafka-storage /usr/bin/kafka-storage
ENV PATH=$PATH:/opt/kafka/bin
# A new volume gets the owner of the directory at which it is mounted. These are the usual ones of other images.
# OpenShift runs containers as another user in group 0. Below /tmp, any user could have created the directories.
RUN set -- /var/lib/kafka/data /var/lib/kafka/metadata /var/lib/klamm /bitnami/kafka/data /tmp/kafka-logs \
    /tmp/kraft-combined-logs /tmp/kraft-broker-logs /tmp/kraft-controller-logs && mkdir -p "$@" && chown klamm "$@" \
    && chmod g+w "$@" && chmod 1777 /tmp/*-logs

# A number, so that Kubernetes can tell that it is not root.
USER 1000
WORKDIR /var/lib/kafka/data
VOLUME /var/lib/kafka/data
# Console, metrics and health listen on port 9644, inside the container only. KLAMM_ADMIN_LISTEN=:9644 opens the port.
EXPOSE 9092
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=2s --start-period=2m CMD ["klamm", "health"]
CMD ["/etc/kafka/docker/run"]

# Testcontainers writes scripts to /opt/kafka or /usr/sbin, changes those in /etc/kafka, and runs them.
FROM production AS test
USER root
# It adds commands to configure that would format a data directory. The first line prevents that, because Klamm formats its directory itself.
# The start script runs only the command that creates a user.
RUN cd /etc/kafka/docker && ln -s run launch && touch bash-config && echo exit > configure && chmod +x configure
RUN ln -s /usr/bin/env /__cacert_entrypoint.sh
RUN mkdir -p /opt/kafka && chown -R klamm /etc/kafka /var/lib/kafka && chmod 1777 /opt/kafka /usr/sbin
# Test data need not survive a power failure, and a sync takes 20 ms in Docker on a laptop.
ENV KLAMM_STORAGE_SYNC=background
USER 1000

# A build without --target makes the last stage.
FROM production
