#!/bin/sh
# Options, or a configuration file and options, start a node with its data in /data. A subcommand of the server, such as
# status, and any other program run unchanged. The name of the server may come first.
#
# Options on the command line override these variables, and these override the configuration file:
#   PORT       the port, also of the health check
#   RAFT_ADDR  the address at which others reach the node
# Where nothing says that address it is the host name, if that has a dot: then it was chosen (NODE.redisraft.internal). A
# container's own name changes with each container.
#
# Protected mode is off, as in Redis's own images, so that the other nodes can connect. A configuration file must say
# that itself.
set -eu

named=
case "${1:-}" in
    # redis-server: as in Redis's own image, and in stacks that were written for the RedisRaft module
    redis-raft-server | redis-server) named=yes; shift ;;
esac

file=
case "${1:-}" in
    status | backup | restore | reshard | rebalance | recover | log | local-cluster) exec redis-raft-server "$@" ;;
    --version | -v | --help | -h | --check-config) exec redis-raft-server "$@" ;;
    '' | -*) ;;
    *.conf) file=$1; shift ;;
    *) [ -n "$named" ] || exec "$@"; file=$1; shift ;;
esac

data=${DATA_DIR:-/data}

# A removed node stays out as long as its pod is there. Another pod with its volume means that the set grows again.
if [ -n "${POD_UID:-}" ]; then
    if [ "$(cat "$data/pod-uid" 2>/dev/null)" != "$POD_UID" ]; then
        for removed in "$data"/removed-node-*; do
            [ ! -d "$removed" ] || mv "$removed" "$data/former-${removed##*/removed-}"
        done
        echo "$POD_UID" > "$data/pod-uid"
    fi
fi

name=$(hostname)
case "$name" in
    *.*) export REDIS_RAFT_HOST="$name" ;;
esac

[ -n "$file" ] || set -- --protected-mode no "$@"
exec redis-raft-server ${file:+"$file"} --dir "$data" ${PORT:+--port "$PORT"} \
    ${RAFT_ADDR:+--raft.addr "$RAFT_ADDR"} "$@"
