#!/bin/bash
# make-operations.sh SERVER ARCHIVE: the data and the configuration files of three nodes of this server program, for
# ReleasedOperationTests. They have taken over from a Redis by FAILOVER, applied edited user lines, and skipped scripts.
# Node 2 has a snapshot from before the promotion, and node 1 from after the first edit and skip. Node 3 has only a log.
# Prints the results. Needs redis-cli, redis-server 7.0 or later, and the ports 10961 to 10964.
set -euo pipefail
server=$1 archive=$(realpath "$2")
redis=4
directory=$(mktemp -d)
processes=()
trap 'kill -9 "${processes[@]}" 2>/dev/null || true; rm -rf "$directory"' EXIT

call() { redis-cli -p $((10960 + $1)) "${@:2}"; } # node word...

# Repeats a request at a node, or at the Redis, until its reply has the expected text.
expect() { # text node word...
    local reply
    for _ in $(seq 300); do
        reply=$(call "${@:2}" 2>&1) && [[ $reply == *"$1"* ]] && return
        sleep 0.1
    done
    echo "${*:3}: $reply" >&2
    exit 1
}

start() { # node
    "$server" "$directory/$1.conf" --port $((10960 + $1)) --bind 127.0.0.1 --dir "$directory/$1" \
        --logfile "$directory/$1.log" --raft.addr 127.0.0.1:$((10960 + $1)) --enable-debug-command yes \
        --once-retention 1000000000 --busy-reply-threshold 100 --raft.snapshot-disable yes &
    processes[$1]=$!
}

edit() { # sed-script node...
    for node in "${@:2}"; do
        kill "${processes[node]}"
        wait "${processes[node]}"
        sed -i "$1" "$directory/$node.conf"
        start "$node"
        expect " ready" "$node" RAFT.HEALTH
        sleep 1 # the node announces its lines
    done
}

# Snapshots are otherwise disabled, because each node would take one after a skip.
snapshot() { # node
    expect OK "$1" CONFIG SET raft.snapshot-disable no
    expect OK "$1" RAFT.DEBUG COMPACT
    expect OK "$1" CONFIG SET raft.snapshot-disable yes
}

skip() { # key
    expect OK 1 SET "$1" before
    call 1 EVAL "redis.call('set', KEYS[1], 'skipped') while true do end" 1 "$1" >/dev/null 2>&1 &
    for node in 1 2 3; do expect running $node RAFT.HELD SHOW; done
    expect OK 1 RAFT.HELD SKIP "$(call 1 RAFT.HELD SHOW | sed -n 4p)"
    for node in 1 2 3; do expect before $node GET "$1"; done
    expect 12 1 APPEND "$1" +after
}

for node in 1 2 3; do
    mkdir "$directory/$node"
    printf 'user %s on >old ~* +get\n' early late removed pending >"$directory/$node.conf"
    echo 'rename-command INCR secret' >>"$directory/$node.conf"
    start $node
done
expect OK 1 RAFT.CLUSTER INIT
for node in 2 3; do expect OK $node RAFT.CLUSTER JOIN 127.0.0.1:10961; done
expect num_voting_nodes:3 1 INFO raft
expect raft_group_version:14 1 INFO raft

# The promotion. The Redis then follows the cluster without a full sync.
redis-server --port $((10960 + redis)) --bind 127.0.0.1 --dir "$directory" --logfile redis.log --save '' \
    --repl-diskless-sync-delay 0 &
processes[redis]=$!
expect OK $redis SET copied 1
expect OK 1 REPLICAOF 127.0.0.1 $((10960 + redis))
expect 1 2 GET copied
snapshot 2
expect OK $redis SET streamed 2
expect 2 1 GET streamed
expect OK $redis FAILOVER
expect raft_promoted_from 1 INFO
expect OK 1 SET promoted 3
expect 3 $redis GET promoted
expect sync_partial_ok:1 1 INFO stats
kill "${processes[redis]}"

# The edit of "late" begins before the snapshot, and ends after it. That of "pending" never reaches node 3.
for user in early late removed pending; do expect OK 1 ACL SETUSER $user resetpass '>command' +set; done
sleep 1 # the nodes announce their lines
edit '/early/s/>old/>new/; /removed/d' 3 2 1
edit '/late/s/+get/+strlen/; /pending/s/>old/>new/' 2 1
skip snapshot
snapshot 1
edit '/late/s/+get/+strlen/' 3
skip log
expect 1 1 RAFT.ONCE renamed EVAL "return redis.call('secret', KEYS[1])" 1 visits

sleep 2 # the followers catch up
for node in 1 2 3; do call $node ACL LIST; done
call 1 INFO | grep raft_promoted
for node in 1 2 3; do call $node RAFT.DEBUG DIGEST; done

kill -9 "${processes[@]:1:3}"
wait 2>/dev/null
tar --directory "$directory" --sort=name --owner=0 --group=0 --mtime=2000-01-01 --exclude='*.spare' \
    -c 1 2 3 1.conf 2.conf 3.conf | gzip -9n >"$archive"
ls -l "$archive"
