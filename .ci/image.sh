#!/usr/bin/env bash
# Builds the container image with buildah, as root, without a registry or a daemon. Everything is kept in DIRECTORY.
#   image.sh base DIRECTORY             makes a stand-in for Debian's image from Debian's packages, unless it is there
#   image.sh build DIRECTORY PROGRAM    builds the target standalone with the published program
#   image.sh source DIRECTORY           builds it from source, on a stand-in for the image of the .NET SDK
# ImageTests run it if REDIS_RAFT_IMAGES names the directory.
set -euo pipefail
deploy=$(dirname "$0")/../docs/deploy
images=$2
storage=(--root "$images/root" --runroot "$images/run" --storage-driver vfs)

builder() { BUILDAH_ISOLATION=chroot timeout 1200 buildah "${storage[@]}" "$@"; }

build_standalone() {
    builder build --pull-never --format docker --file "$deploy/Dockerfile" --target standalone \
        --tag redis-on-raft:standalone "$@"
}

case $1 in
    base)
        if [ -d "$images/root" ] && builder inspect --type image debian:bookworm-slim >/dev/null; then exit 0; fi
        rm -rf "$images"
        mkdir -p "$images"
        timeout 600 mmdebstrap --quiet --variant=minbase bookworm "$images/base"
        container=$(builder from scratch)
        builder add --quiet "$container" "$images/base" /
        builder config --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$container"
        builder commit --quiet --rm "$container" debian:bookworm-slim
        rm -rf "$images/base" ;;
    build)
        mkdir -p "$images/context"
        cp "$3" "$images/context/redis-raft-server"
        cp "$deploy/entrypoint.sh" "$deploy/health-check.sh" "$deploy"/../../{LICENSE,THIRD-PARTY-NOTICES} \
            "$images/context"
        build_standalone --quiet "$images/context" ;;
    source)
        container=$(builder from --pull-never debian:bookworm-slim)
        builder run "$container" -- sh -c 'apt-get update && apt-get install -y --no-install-recommends libssl3'
        builder add --quiet "$container" "$(dirname "$(realpath "$(command -v dotnet)")")" /usr/share/dotnet
        builder run "$container" -- ln -s /usr/share/dotnet/dotnet /usr/bin/
        # NuGet checks certificates as it does on this machine.
        certificates=/etc/ssl/certs/ca-certificates.crt
        builder add --quiet "$container" $certificates $certificates
        builder config --env SSL_CERT_FILE=$certificates --env DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1 \
            --env NUGET_CERT_REVOCATION_MODE="${NUGET_CERT_REVOCATION_MODE:-online}" \
            --env DOTNET_CLI_TELEMETRY_OPTOUT=1 --env DOTNET_NOLOGO=1 "$container"
        builder commit --quiet --rm "$container" dotnet-sdk
        build_standalone --build-arg SDK=dotnet-sdk "$deploy/../.." ;;
esac
