#!/bin/sh
# health-check.sh [alive | started | ready | can-stop] [PORT]
#   alive     The node answers, also while it loads its data or has reached maxclients. A missing leader is no reason to
#             restart a node. This is the default.
#   started   It has loaded the data on its own disk and was not removed from its cluster. For Docker Swarm, which has one
#             check for everything: others can reach a task only after this has passed, and the task is killed if it fails
#             later. So a node that is catching up passes.
#   ready     It is a voter or a learner and has caught up with its leader.
#   can-stop  Fails if stopping the node now would cost the cluster its majority.
# Only can-stop needs a password, as for any subcommand; it passes if it cannot log in. REDISCLI_ARGS is for TLS.
case "${1:-}" in
    alive | started | ready | can-stop) what=$1; shift ;;
    *) what=alive ;;
esac
# See entrypoint.sh.
[ -z "${RAFT_STANDALONE:-}" ] || case ${RAFT_ADDR:-} in *":${PORT:-}") ;; *) PORT= ;; esac
port=${1:-${PORT:-6379}}

if [ "$what" = can-stop ]; then
    # shellcheck disable=SC2086
    reply=$(redis-raft-server status "127.0.0.1:$port" --can-stop ${REDISCLI_ARGS:-} 2>&1)
    echo "$reply"
    case "$reply" in
        *'must not be stopped'*) exit 1 ;;
        *) exit 0 ;;
    esac
fi

unset REDISCLI_AUTH
# shellcheck disable=SC2086
reply=$(redis-cli -h 127.0.0.1 -p "$port" ${REDISCLI_ARGS:-} RAFT.HEALTH 2>&1)
case "$reply" in
    *' ready')
        # See entrypoint.sh.
        [ -z "${POD_UID:-}" ] || rm -f "${DATA_DIR:-/data}/pod-is-new"
        exit 0 ;;
    *' starting loading' | *' starting removed') [ "$what" != alive ] || exit 0 ;;
    *' starting '* | *' unready '* | *'max number of clients'*) [ "$what" = ready ] || exit 0 ;;
esac
echo "$reply"
exit 1
