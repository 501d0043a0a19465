#!/usr/bin/env bash
# Installs the servers, clients and linters: Debian's packages system-wide, and the others into the directory $1.
# A failure is only reported here. The tests that it makes skip then fail the run.
set -uo pipefail
tools=$1

as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo -n "$@"; fi; }

retry() {
    local output pause
    for pause in 0 5 20; do
        sleep "$pause"
        output=$("$@" 2>&1) && return
    done
    printf 'Failed three times: %s\n%s\n' "$*" "$(tail -n 10 <<<"$output")"
}

from_debian() {
    dpkg -s "$@" && return
    as_root timeout 300 apt-get update -qq # one unreachable source fails this, though the others may suffice
    as_root env DEBIAN_FRONTEND=noninteractive timeout 600 apt-get install -y -qq --no-install-recommends "$@" || return
    # Stop the server that the package starts; the tests start their own.
    as_root service redis-server stop || true
}

from_conda() { # folder package...
    rm -rf "${tools:?}/$1"
    timeout 300 micromamba create -y -p "$tools/$1" -c conda-forge "${@:2}"
}

# Debian's redis-server is 7.0. The tests of the manual simulate machines with iproute2.
{
    retry from_debian redis-server redis-tools iproute2 openssl e2fsprogs shellcheck haproxy buildah mmdebstrap \
        python3 python3-redis python3-celery python3-rq ruby-redis ruby-sidekiq
    retry "$(dirname "$0")/image.sh" base "$tools/images"
} &
retry timeout 300 npm install --no-audit --no-fund --prefix "$tools/node" ioredis redis bull bullmq bee-queue kue \
    socket.io socket.io-client @socket.io/redis-adapter @socket.io/redis-streams-adapter &
# Debian 12 lacks these.
[ -x "${REDIS6_SERVER:-}" ] || retry from_conda redis6 redis-server=6.2
[ -x "${REDIS8_SERVER:-}" ] || retry from_conda redis8 redis-server=8.8
command -v valkey-server >/dev/null || retry from_conda valkey valkey-server
command -v helm >/dev/null || retry from_conda helm kubernetes-helm
command -v actionlint >/dev/null || retry from_conda actionlint actionlint
retry from_conda huey --no-deps huey
wait
