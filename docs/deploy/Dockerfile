# The server on a small base image, with redis-cli for health checks and operators. For x64 and arm64, with or without
# BuildKit. The context is the repository, an unpacked release archive, or a directory with the published program and
# the two scripts: see docs/containers.md, "Build the image". "--target standalone" takes the place of Redis's image.

# To build from source, pass SDK=mcr.microsoft.com/dotnet/sdk:11.0. A stage that named this image itself would make the
# classic builder download it for a published program too.
ARG SDK=debian:bookworm-slim
FROM $SDK AS programs
# Warnings are errors, so an advisory that appears after a release would stop that release from building.
ENV NuGetAudit=false
WORKDIR /context
COPY . .
# The options are those of the target Publish in .ci/cake/publish.cake.
RUN set -e; mkdir /programs /notices; \
    if [ -f redis-raft-server ]; then \
        cp redis-raft-server /programs; \
    elif command -v dotnet >/dev/null; then \
        dotnet publish Redis.Server/Redis.Server.csproj --configuration Release --use-current-runtime --self-contained \
            --disable-build-servers --artifacts-path /tmp/build --output /tmp/published \
            -p:PublishSingleFile=true -p:PublishReadyToRun=true -p:DebugType=embedded \
            -p:GenerateDocumentationFile=false -p:NuGetLockFilePath=obj/publish.lock.json; \
        mv /tmp/published/Redis.Server /programs/redis-raft-server; \
        cp "${NUGET_PACKAGES:-$HOME/.nuget/packages}"/microsoft.netcore.app.runtime.*/*/THIRD-PARTY-NOTICES.TXT \
            dotnet-notices.txt; \
    else \
        echo "To build from source, add --build-arg SDK=mcr.microsoft.com/dotnet/sdk:11.0" >&2; exit 1; \
    fi; \
    for script in entrypoint.sh health-check.sh; do \
        if [ -f "$script" ]; then cp "$script" /programs; else cp "docs/deploy/$script" /programs; fi; \
    done; \
    for file in LICENSE THIRD-PARTY-NOTICES dotnet-notices.txt; do \
        if [ -f "$file" ]; then install -m 644 "$file" /notices; fi; \
    done; \
    chmod 755 /programs/*

FROM debian:bookworm-slim AS common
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
COPY --from=programs /notices/ /usr/share/doc/redis-on-raft/
# No socket for debuggers and profilers, which needs a writable /tmp.
ENV DOTNET_EnableDiagnostics=0
# Fails the build if the program was published for another processor than the image's.
RUN redis-raft-server --version
VOLUME /data
WORKDIR /data
EXPOSE 6379
STOPSIGNAL SIGTERM
ENTRYPOINT ["entrypoint.sh"]

# A node that forms a cluster by itself and appears as a standalone Redis. Like Redis's image, it starts as root only to
# take over the data directory, and has no health check. A disabled one would make "docker compose up --wait" fail.
FROM common AS standalone
ENV RAFT_STANDALONE=yes RUN_AS=redis-raft
CMD ["redis-server"]

# The last stage is the default target.
FROM common AS node
# The user redis-raft. Kubernetes can check runAsNonRoot only with a number.
USER 999
HEALTHCHECK --interval=10s --timeout=3s --start-period=5s CMD ["health-check.sh"]
CMD ["--bind", "*", "-::*"]
