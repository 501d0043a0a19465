# The published program on a small base image, with redis-cli for health checks and operators. For x64 and arm64, with or
# without BuildKit:
#   platform=linux-$(uname -m | sed 's/x86_64/x64/; s/aarch64/arm64/')
#   dotnet cake --target=Publish --platforms=$platform
#   cp docs/deploy/entrypoint.sh docs/deploy/health-check.sh artifacts/publish/$platform
#   docker build -f docs/deploy/Dockerfile -t redis-on-raft -t redis-on-raft:0.6.0 artifacts/publish/$platform
# With "--target standalone" the image takes the place of Redis's own: see docs/quick-start.md.

# A stage of its own, because changing the mode in the final image would store the program twice.
FROM debian:bookworm-slim AS programs
COPY redis-raft-server entrypoint.sh health-check.sh /programs/
RUN chmod 755 /programs/*

FROM debian:bookworm-slim AS node
# One user has the names that the images of Redis and Valkey use, and comes first because redis-tools would add its own.
# /data takes any user, and root without capabilities.
# hadolint ignore=DL3008
RUN for name in redis redis-raft valkey; do \
        groupadd --system --non-unique --gid 999 $name \
        && useradd --system --non-unique --uid 999 --gid 999 --no-create-home $name || exit; \
    done \
    && apt-get update \
    && apt-get install -y --no-install-recommends libssl3 redis-tools tini tzdata \
    && rm -rf /var/lib/apt/lists/* \
    && install -d -o redis -g redis /backup \
    && install -d -o redis -g redis -m 1777 /data /run/valkey \
    && for name in docker-entrypoint.sh redis-server valkey-server; do ln -s entrypoint.sh /usr/local/bin/$name; done \
    && for name in valkey-cli valkey-benchmark valkey-check-aof valkey-check-rdb; do \
        ln -s entrypoint.sh /usr/local/bin/$name || exit; \
    done \
    && ln -s /usr/bin/redis-* /usr/local/bin/
COPY --from=programs /programs/ /usr/local/bin/
# No socket for debuggers and profilers, which needs a writable /tmp.
ENV DOTNET_EnableDiagnostics=0
# Fails the build if the program was published for another processor than the image's.
RUN redis-raft-server --version
VOLUME /data
WORKDIR /data
USER redis-raft
EXPOSE 6379
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=3s --start-period=5s CMD ["health-check.sh"]
ENTRYPOINT ["entrypoint.sh"]
CMD ["--bind", "*", "-::*"]

# A node that forms a cluster by itself and appears as a standalone Redis. Like Redis's image, it has no health check,
# and starts as root only to take over the data directory.
FROM node AS standalone
# hadolint ignore=DL3002
USER root
ENV RAFT_STANDALONE=yes RUN_AS=redis-raft
HEALTHCHECK NONE
CMD ["redis-server"]

# The last stage is the default target.
FROM node
