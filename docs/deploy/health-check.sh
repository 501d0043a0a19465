#!/bin/sh
# health-check.sh [alive | started | ready | can-stop | proxy] [PORT]
#   alive     The node answers, also while it loads its data or has reached maxclients. A missing leader is no reason to
#             restart a node. This is the default.
#   started   It has loaded the data on its own disk and was not removed from its cluster. For Docker Swarm, which has one
#             check for everything: others can reach a task only after this has passed, and the task is killed if it fails
#             later. So a node that is catching up passes.
#   ready     It is a voter or a learner and has caught up with its leader.
#   can-stop  Fails if stopping the node now would cost the cluster its majority. A stop hook sets WAITS_TO_STOP=1,
#             and then also passes once the hooks of all running voters are waiting.
#   proxy     The proxy listens for clients, as it does from its start until an outage has lasted too long. This is the
#             default in a container whose command is "proxy", and that command then gives the port or the Unix socket.
# Only can-stop needs a password, as for any subcommand; it passes if it cannot log in. REDISCLI_ARGS is for TLS.
# If HEALTH_SOCKET names the node's unixsocket, the checks use that instead, and so depend on no certificate.

# The arguments after "proxy" in the command of the container's first process, on one line that begins with a blank.
proxy_arguments=$(tr '\0\n' '  ' 2>/dev/null </proc/1/cmdline |
    sed -nE 's/^(.*[ /])?(redis-raft-server|entrypoint\.sh) proxy / /p')
proxy_option() { echo "$proxy_arguments" | sed -nE "s/.* --$1[ =]([^ ]+).*/\1/p"; }

if [ "${1:-}" = proxy ] || [ -n "$proxy_arguments" ]; then
    port=${2:-$(proxy_option port)}
    socket=$(proxy_option unixsocket)
    # A request would wait for a node, so this asks the kernel for a socket in the state LISTEN.
    if [ -n "$socket" ]; then
        [ ! -S "$socket" ] || exit 0
    else
        ! grep -Eqs ":$(printf %04X "${port:-6379}") 0+:0000 0A " /proc/net/tcp /proc/net/tcp6 || exit 0
    fi
    echo "The proxy does not listen on ${socket:-port ${port:-6379}}."
    exit 1
fi

case "${1:-}" in
    alive | started | ready | can-stop) what=$1; shift ;;
    *) what=alive ;;
esac
# See entrypoint.sh.
[ -z "${RAFT_STANDALONE:-}" ] || case ${RAFT_ADDR:-} in *":${PORT:-}") ;; *) PORT= ;; esac
port=${1:-${PORT:-6379}}

# shellcheck disable=SC2086
if [ -S "${HEALTH_SOCKET:-}" ]; then set -- -s "$HEALTH_SOCKET"; else set -- -h 127.0.0.1 -p "$port" ${REDISCLI_ARGS:-}; fi

# The node decides, because a second .NET process does not fit into a full container.
if [ "$what" = can-stop ]; then
    password=${REQUIREPASS:-}
    # Without a byte-order mark and the line's end.
    [ -z "${REQUIREPASS_FILE:-}" ] ||
        password=$(LC_ALL=C sed "1s/^$(printf '\357\273\277')//" "$REQUIREPASS_FILE" | tr -d '\r')
    export REDISCLI_AUTH="${REDISCLI_AUTH:-$password}"
    [ -n "$REDISCLI_AUTH" ] || unset REDISCLI_AUTH
    reply=$(timeout 10 redis-cli "$@" RAFT.NODE CANSTOP ${WAITS_TO_STOP:+WAITING} 2>&1)
    echo "127.0.0.1:$port ${reply:-does not answer}"
    case "$reply" in
        *'must not be stopped'*) exit 1 ;;
        *) exit 0 ;;
    esac
fi

unset REDISCLI_AUTH
reply=$(redis-cli "$@" RAFT.HEALTH 2>&1)
case "$reply" in
    *' ready')
        # See entrypoint.sh.
        [ -z "${POD_UID:-}" ] || rm -f "${DATA_DIR:-/data}/pod-is-new"
        exit 0 ;;
    *' starting loading' | *' starting removed') [ "$what" != alive ] || exit 0 ;;
    *' starting '* | *' unready '* | *'max number of clients'*) [ "$what" = ready ] || exit 0 ;;
    # The node runs, but the files have an authority that it has not loaded. That happens to all nodes at once.
    *'certificate verify failed'*) [ "$what" != alive ] || exit 0 ;;
    *'Server closed the connection'* | *'Connection reset by peer'* | *'Broken pipe'* | *' alert '*)
        case "$what $* " in 'alive '*' --cert '*) exit 0 ;; esac ;;
esac
echo "$reply"
exit 1
