#!/bin/sh
# Options, or a configuration file and options, start a node with its data in /data. A subcommand of the server, such as
# status, and any other program run unchanged. The name of the server may come first.
#
# Options on the command line override these variables, and these override the configuration file:
#   PORT                   the port, also of the health check
#   RAFT_STANDALONE        raft.standalone
#   REQUIREPASS            requirepass; or REQUIREPASS_FILE, a file with it
#   RAFT_CLUSTER_PASSWORD  raft.cluster-password; or RAFT_CLUSTER_PASSWORD_FILE
#   RAFT_ADDR              the address at which others reach the node
# Where nothing says that address it is the host name, if that has a dot: then it was chosen (NODE.redisraft.internal). A
# container's own name changes with each container.
#
# Protected mode is off, as in Redis's own images, so that the other nodes can connect. A configuration file must say
# that itself, except with RAFT_STANDALONE.
#
# Subcommands that connect to nodes also get REDISCLI_ARGS, the options for TLS. Started as root with RUN_AS, the server
# and recover run as that user, who is given the data directory.
set -eu

# The image links redis-server to this file.
[ "${0##*/}" != redis-server ] || set -- redis-server "$@"
data=${DATA_DIR:-/data}

run_server() {
    if [ -n "${RUN_AS:-}" ] && [ "$(id -u)" = 0 ]; then
        # A read-only file in the directory, such as a mounted configuration, is no reason to stop.
        find "$data" ! -user "$RUN_AS" -exec chown -h "$RUN_AS" {} + || true
        exec setpriv --reuid "$RUN_AS" --regid "$(id -g "$RUN_AS")" --clear-groups redis-raft-server "$@"
    fi
    exec redis-raft-server "$@"
}

# password_line OPTION VALUE FILE: prints a line of configuration, in hexadecimal so that no character needs quoting.
password_line() {
    value=$2
    if [ -n "$3" ]; then
        # Without a byte-order mark and the line's end.
        value=$(LC_ALL=C sed "1s/^$(printf '\357\273\277')//" "$3" | tr -d '\r')
        [ -n "$value" ] || { echo "There is no password for $1 in $3." >&2; return 1; }
    fi
    [ -n "$value" ] || return 0
    printf '%s "%s"\n' "$1" "$(printf %s "$value" | od -An -v -tx1 | tr -d ' \n' | sed 's/../\\x&/g')"
}

named=
case "${1:-}" in
    # redis-server: as in Redis's own image, and in stacks that were written for the RedisRaft module
    redis-raft-server | redis-server) named=yes; shift ;;
esac

case "${1:-} ${2:-}" in
    'backup list' | 'backup log') exec redis-raft-server "$@" ;;
esac

file=
# shellcheck disable=SC2086
case "${1:-}" in
    status | backup | restore | reshard | rebalance) exec redis-raft-server "$@" ${REDISCLI_ARGS:-} ;;
    recover) run_server "$@" ;;
    log | local-cluster) exec redis-raft-server "$@" ;;
    --version | -v | --help | -h | --check-config) exec redis-raft-server "$@" ;;
    '' | -*) ;;
    *.conf) file=$1; shift ;;
    *) [ -n "$named" ] || exec "$@"; file=$1; shift ;;
esac

# A removed node stays out as long as its pod is there. Another pod with its volume means that the set grows again.
# A node that was removed while it had no pod finds out only in the next one, and exits. So a pod that inherits a member
# counts as new until health-check.sh has seen it ready.
if [ -n "${POD_UID:-}" ]; then
    if [ "$(cat "$data/pod-uid" 2>/dev/null)" != "$POD_UID" ] || [ -e "$data/pod-is-new" ]; then
        for removed in "$data"/removed-node-*; do
            [ ! -d "$removed" ] || mv "$removed" "$data/former-${removed##*/removed-}"
        done
        if [ -s "$data/raft.meta" ]; then touch "$data/pod-is-new"; else rm -f "$data/pod-is-new"; fi
        echo "$POD_UID" > "$data/pod-uid"
    fi
fi

name=$(hostname)
case "$name" in
    *.*) export REDIS_RAFT_HOST="$name" ;;
esac

# Whether the configuration file, or one that it includes, may set this option.
file_sets() { tr -d '\000' < "$file" | LC_ALL=C grep -aqiE "^[^#a-z]*($1|include)[[:space:]]"; }

dir=$data
if [ -z "$file" ]; then
    set -- --protected-mode no "$@"
elif [ -n "${RAFT_STANDALONE:-}" ]; then
    # The file means what it did in Redis's image, whose working directory is /data too.
    file_sets protected-mode || set -- --protected-mode no "$@"
    if file_sets dir; then dir=; fi
fi
set -- ${file:+"$file"} ${dir:+--dir "$dir"} ${PORT:+--port "$PORT"} ${RAFT_ADDR:+--raft.addr "$RAFT_ADDR"} \
    ${RAFT_STANDALONE:+--raft.standalone "$RAFT_STANDALONE"} "$@"

# Passwords go through standard input, because every user of the machine can read a command line.
clients=$(password_line requirepass "${REQUIREPASS:-}" "${REQUIREPASS_FILE:-}")
nodes=$(password_line raft.cluster-password "${RAFT_CLUSTER_PASSWORD:-}" "${RAFT_CLUSTER_PASSWORD_FILE:-}")
[ -n "$clients$nodes" ] || run_server "$@"
run_server "$@" - <<END
$clients
$nodes
END
