#!/usr/bin/env bash
# Builds the container image with buildah, as root, without a registry or a daemon. Everything is kept in DIRECTORY.
#   image.sh base DIRECTORY             makes a stand-in for Debian's image from Debian's packages
#   image.sh build DIRECTORY PROGRAM    builds the target standalone with the published program
# ImageTests run it if REDIS_RAFT_IMAGES names the directory.
set -euo pipefail
deploy=$(dirname "$0")/../docs/deploy
images=$2
storage=(--root "$images/root" --runroot "$images/run" --storage-driver vfs)

builder() { BUILDAH_ISOLATION=chroot timeout 600 buildah "${storage[@]}" "$@"; }

case $1 in
    base)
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
        cp "$deploy/entrypoint.sh" "$deploy/health-check.sh" "$images/context"
        builder build --quiet --pull-never --format docker --file "$deploy/Dockerfile" --target standalone \
            --tag redis-on-raft:standalone "$images/context" ;;
esac
