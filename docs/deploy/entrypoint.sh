#!/bin/sh
# Options, or a configuration file and options, start a node with its data in /data. A subcommand of the server, such as
# status, and any other program run unchanged. The name of the server may come first.
#
# Options on the command line override these variables, and these override the configuration file:
#   PORT                   the port, also of the health check
#   REQUIREPASS            requirepass; or REQUIREPASS_FILE, a file with it
#   RAFT_CLUSTER_PASSWORD  raft.cluster-password; or RAFT_CLUSTER_PASSWORD_FILE
#   RAFT_ADDR              the address at which others reach the node
# Where nothing says that address it is the host name, if that has a dot: then it was chosen (NODE.redisraft.internal). A
# container's own name changes with each container.
#
# Protected mode is off, so that the other nodes can connect. A configuration file must say that itself.
# Subcommands that connect to nodes also get REDISCLI_ARGS, the options for TLS. They read REQUIREPASS themselves,
# except for proxy, which passes on its clients' logins.
#
# With RAFT_STANDALONE=yes or member it behaves like the images of Redis and Valkey: see docs/containers.md.
set -eu

# The image links the names of Redis's and Valkey's programs to this file.
linked=
case ${0##*/} in
    redis-server | valkey-server) linked=yes; set -- redis-server "$@" ;;
    valkey-*)
        # Redis's tools differ in the names of one variable and of the scheme in a URI.
        [ -z "${VALKEYCLI_AUTH:-}" ] || export REDISCLI_AUTH="$VALKEYCLI_AUTH"
        previous=
        for word; do
            shift
            case "$previous $word" in '-u valkey://'* | '-u valkeys://'*) word=redis${word#valkey} ;; esac
            set -- "$@" "$word"
            previous=$word
        done
        exec "redis-${0##*valkey-}" "$@" ;;
esac

# Any of them counts, so that a node that has lost one does not start empty in another directory.
has_node_files() {
    for found in "$1/raft.meta" "$1/raft.durable" "$1"/redisraft.db.0*; do
        [ ! -e "$found" ] || return 0
    done
    return 1
}

data=${DATA_DIR:-/data} port=${PORT:-}
if [ -n "${RAFT_STANDALONE:-}" ]; then
    [ "$(umask)" != 0022 ] || umask 077
    # The services of a compose file often share their variables, so PORT and DATA_DIR may be the application's. They
    # count only if the node's address or files confirm them. Otherwise the data is in the working directory.
    case ${RAFT_ADDR:-} in *":$port") ;; *) port= ;; esac
    has_node_files "$data" || data=$PWD
fi

as_user() { setpriv --reuid "$RUN_AS" --regid "$group" --clear-groups "$@"; }

# Whether root is to become the user RUN_AS. It stays root without the capabilities for that, and if it was called as
# redis-server, as from "sh -c", unless the node's files belong to that user.
drops_privileges() {
    [ -n "${RUN_AS:-}" ] && [ -z "${SKIP_DROP_PRIVS:-}" ] && [ "$(id -u)" = 0 ] || return 1
    group=$(id -g "$RUN_AS") || exit 1
    [ -z "$linked" ] || [ -n "$(find "$data/raft.meta" -user "$RUN_AS" 2>/dev/null)" ] || return 1
    as_user true 2>/dev/null
}

# A failure, as for a read-only mount, is no reason to stop: the server reports what it really needs.
fix_permissions() {
    [ "$data" = / ] || find "$data" ! -user "$RUN_AS" -exec chown -h "$RUN_AS" {} + || true
    as_user test -w "$data" -a -x "$data" || chmod u+rwx "$data" || true
    # The configuration is taken over only if it is unreadable, and alone in its directory.
    if [ -f "$file" ] && ! as_user test -r "$file" && [ "$(ls -A "$(dirname "$file")")" = "${file##*/}" ]; then
        { chown "$RUN_AS" "$(dirname "$file")" "$file" && chmod u+rX "$(dirname "$file")" "$file"; } || true
    fi
}

run_server() {
    set -- redis-raft-server "$@"
    # Process 1 ignores the SIGABRT with which .NET ends after a crash, and may then hang instead of being restarted
    # (https://github.com/dotnet/runtime/issues/118049). So tini takes that place, as the server's user: root may lack
    # the capability to signal another. TINI_SUBREAPER is its switch for running as any other process.
    if [ $$ = 1 ] || [ -n "${TINI_SUBREAPER:-}" ]; then
        if command -v tini >/dev/null; then
            # The server hides a password in its own arguments, but tini would show it. So those go in the environment.
            case "$*" in
                *pass* | *auth* | *--user* | *--rename-command*)
                    count=0 words=
                    for word; do
                        count=$((count + 1))
                        export "REDIS_RAFT_WORD_$count=$word"
                        words="$words \"\$REDIS_RAFT_WORD_$count\""
                    done
                    [ "${2:-}" = proxy ] || set -- sh -c "exec$words" ;;
            esac
            set -- tini -- "$@"
        fi
    fi
    drops_privileges || exec "$@"
    [ -n "${SKIP_FIX_PERMS:-}" ] || fix_permissions
    if setpriv --bounding-set=-all true 2>/dev/null; then set -- --bounding-set=-all "$@"; fi
    exec setpriv --reuid "$RUN_AS" --regid "$group" --clear-groups --no-new-privs --inh-caps=-all "$@"
}

# config_line OPTION VALUE: prints a line of configuration, in hexadecimal so that no character needs quoting.
config_line() { printf '%s "%s"\n' "$1" "$(printf %s "$2" | od -An -v -tx1 | tr -d ' \n' | sed 's/../\\x&/g')"; }

password_line() { # option value file
    value=$2
    if [ -n "$3" ]; then
        # Without a byte-order mark and the line's end.
        value=$(LC_ALL=C sed "1s/^$(printf '\357\273\277')//" "$3" | tr -d '\r')
        [ -n "$value" ] || { echo "There is no password for $1 in $3." >&2; return 1; }
    fi
    [ -z "$value" ] || config_line "$1" "$value"
}

named=
program=${1:-}
case ${program#/usr/local/bin/} in
    redis-raft-server | redis-server | valkey-server) named=yes; shift ;;
esac

case "${1:-} ${2:-}" in
    'backup list' | 'backup log') exec redis-raft-server "$@" ;;
esac

file=
# shellcheck disable=SC2086
case "${1:-}" in
    status | backup | restore | reshard | rebalance | migrate) exec redis-raft-server "$@" ${REDISCLI_ARGS:-} ;;
    proxy) SKIP_FIX_PERMS=1; run_server "$@" ${REDISCLI_ARGS:-} ;;
    recover | skip) run_server "$@" ;;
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

if [ -n "${RAFT_STANDALONE:-}" ]; then
    # An engine mounts a directory in place of a file that the host lacks. Redis reads that as an empty file.
    if [ -d "$file" ]; then
        echo "$file is a directory, so the server starts without a configuration file." >&2
        file=
    fi
    # The server reads these before the configuration file, which therefore wins. No image sets another value than
    # "yes", so that is the operator's choice.
    REDIS_RAFT_DEFAULTS=$(printf 'raft.standalone yes\nprotected-mode no\n'; config_line dir "$data")
    export REDIS_RAFT_DEFAULTS
    [ "$RAFT_STANDALONE" = yes ] || set -- --raft.standalone "$RAFT_STANDALONE" "$@"
    set -f
    # shellcheck disable=SC2086
    set -- "$@" ${VALKEY_EXTRA_FLAGS:-}
    dir=
else
    [ -n "$file" ] || set -- --protected-mode no "$@"
    dir=$data
fi
set -- ${file:+"$file"} ${dir:+--dir "$dir"} ${port:+--port "$port"} ${RAFT_ADDR:+--raft.addr "$RAFT_ADDR"} "$@"

# Passwords go through standard input, because every user of the machine can read a command line.
clients=$(password_line requirepass "${REQUIREPASS:-}" "${REQUIREPASS_FILE:-}")
nodes=$(password_line raft.cluster-password "${RAFT_CLUSTER_PASSWORD:-}" "${RAFT_CLUSTER_PASSWORD_FILE:-}")
[ -n "$clients$nodes" ] || run_server "$@"
run_server "$@" - <<END
$clients
$nodes
END
