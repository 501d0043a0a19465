#!/usr/bin/env bash
# Installs what a stage of .ci/run needs: Debian's packages system-wide, and the others into DIRECTORY.
#   install.sh linters DIRECTORY     for the gate
#   install.sh programs DIRECTORY    the servers and clients of the long tests
#   install.sh image DIRECTORY       the base of the container image, after the programs
#   install.sh builder DIRECTORY     for "publish.sh images"
#   install.sh publisher DIRECTORY   for "publish.sh release"
# The distribution fixes the versions of its packages. The others are pinned here and in node/package-lock.json.
# What is already there in the right version is kept.
# A failure is only reported here. The checks that lack a program then fail the run.
set -uo pipefail
here=$(dirname "$0")
tools=$2
helm=kubernetes-helm=4.2.0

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
    local server new_servers=()
    dpkg -s "$@" && return
    for server in redis-server docker-registry; do dpkg -s "$server" || new_servers+=("$server"); done
    as_root timeout 300 apt-get update -qq # one unreachable source fails this, though the others may suffice
    as_root env DEBIAN_FRONTEND=noninteractive timeout 600 apt-get install -y -qq --no-install-recommends "$@" || return
    # Stop the servers that the packages have just started; the tests start their own.
    for server in "${new_servers[@]}"; do as_root service "$server" stop || true; done
}

from_conda() { # folder package=version option...
    # A package is recorded when it has been linked, after those that it depends on.
    compgen -G "$tools/$1/conda-meta/${2/=/-}-*.json" && return
    rm -rf "${tools:?}/$1"
    timeout 300 micromamba create -y -p "$tools/$1" -c conda-forge "${@:2}"
}

from_debian_13() { # folder package...
    # The packages are only unpacked. They are written in Ruby, and run with the machine's interpreter.
    [ "$(cat "$tools/$1/packages")" = "${*:2}" ] && return
    as_root rm -rf "${tools:?}/$1"
    as_root timeout 300 mmdebstrap --quiet --variant=extract --include="${*:2}" trixie "$tools/$1" || return
    echo "${*:2}" | as_root tee "$tools/$1/packages"
}

from_npm() {
    # npm writes its own lock file last.
    [ -e "$tools/node/node_modules/.package-lock.json" ] && cmp {"$here","$tools"}/node/package-lock.json && return
    rm -rf "${tools:?}/node"
    mkdir -p "$tools/node"
    cp "$here"/node/package*.json "$tools/node"
    timeout 300 npm ci --engine-strict --no-audit --no-fund --prefix "$tools/node"
}

case $1 in
    linters)
        retry from_debian shellcheck python3
        retry from_conda actionlint actionlint=1.7.12 ;;
    programs)
        # Debian's redis-server is 7.0. The tests of the manual simulate machines with iproute2. Ubuntu needs Debian's
        # keys to make the base of the image.
        retry from_debian redis-server redis-tools iproute2 openssl e2fsprogs haproxy buildah mmdebstrap \
            debian-archive-keyring curl python3-redis python3-celery python3-rq ruby-redis ruby-sidekiq \
            docker-registry skopeo jq golang-go golang-gopkg-redis.v5-dev &
        retry from_npm &
        # Debian 12 lacks these.
        [ -x "${REDIS6_SERVER:-}" ] || retry from_conda redis6 redis-server=6.2.6
        [ -x "${REDIS8_SERVER:-}" ] || retry from_conda redis8 redis-server=8.8.0
        retry from_conda valkey valkey-server=9.1.0
        retry from_conda helm "$helm"
        retry from_conda huey huey=2.6.0 --no-deps
        retry from_conda redis-py redis-py=7.4.0 --no-deps
        wait
        # For the cluster page. Ubuntu has no such package, but GitHub's machines have a browser.
        command -v chromium google-chrome >/dev/null || retry from_debian chromium
        retry from_debian_13 ruby ruby-redis ruby-sidekiq ;;
    image)
        retry "$here/image.sh" base "$tools" ;;
    builder)
        retry from_debian buildah ;;
    publisher)
        retry from_debian buildah skopeo curl jq
        retry from_conda helm "$helm" ;;
esac
