#!/bin/bash
# make-flags.sh SERVER ARCHIVE: the data of two shard groups of this server program, of one node each, and their backups
# and log archive, for ReleasedFlagTests. The logs have RAFT.LOCALS, KEEPUSERS, and every flag of a request.
# Prints the replies and each group's digest. Needs redis-cli, and the ports 10991 and 10992.
set -euo pipefail
server=$1 archive=$(realpath "$2")
a=aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa b=bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb
directory=$(mktemp -d)
processes=()
trap 'kill -9 "${processes[@]}" 2>/dev/null || true; rm -rf "$directory"' EXIT

# Repeats a request at node 1 or 2 until its reply has the expected text.
expect() { # text node word...
    local reply
    for _ in $(seq 150); do
        reply=$(redis-cli -p $((10990 + $2)) "${@:3}" 2>&1) && [[ $reply == *"$1"* ]] && return
        sleep 0.1
    done
    echo "${*:3}: $reply" >&2
    exit 1
}

assign() { # node ranges-of-a ranges-of-b, each as COUNT FIRST LAST TYPE SESSION...
    local -a own other
    read -ra own <<<"$2"
    read -ra other <<<"$3"
    expect OK "$1" RAFT.SHARDGROUP REPLACE 2 \
        $a "${own[0]}" 1 "${own[@]:1}" ${a}00000001 127.0.0.1:10991 \
        $b "${other[0]}" 1 "${other[@]:1}" ${b}00000001 127.0.0.1:10992
}

# Sends one pipeline to node 1 on a link like the proxy's. The proxy itself would choose and release the tokens.
pipeline() { # request...
    printf '> %s\n' "$@"
    printf '%s\r\n' "$@" QUIT >"$directory/requests"
    exec 3<>/dev/tcp/127.0.0.1/10991
    printf 'RAFT.PROXY 2\r\n' >&3
    read -r _ <&3
    cat "$directory/requests" >&3
    tr -d '\r' <&3 | paste -sd ' '
    exec 3<&-
}

# The keys with {b} belong to node 1, and those with {a} or {d} to node 2.
locals() { # name
    pipeline MULTI "RAFT.ONCE locals-$1" "INCR {b}locals" "CLIENT SETNAME $1" "CLIENT GETNAME" EXEC
    pipeline MULTI "RAFT.ONCE relayed-$1" "INCR {a}locals" "CLIENT SETNAME $1" "CLIENT GETNAME" EXEC
}

mkdir "$directory/backups"
for node in 1 2; do
    slots=0:16383
    [ "$node" = 1 ] || slots=
    mkdir "$directory/$node"
    DOTNET_GCHeapHardLimit=0x6000000 "$server" --port $((10990 + node)) --bind 127.0.0.1 \
        --dir "$directory/$node" --logfile "$directory/$node.log" \
        --raft.addr 127.0.0.1:$((10990 + node)) --enable-debug-command yes --once-retention 1000000000 \
        --raft.sharding yes --raft.slot-config "$slots" --raft.follower-proxy yes \
        --backup-to "$directory/backups" --backup-archive-every 1 &
    processes+=($!)
done
expect OK 1 RAFT.CLUSTER INIT $a
expect OK 2 RAFT.CLUSTER INIT $b
for node in 2 1; do assign $node "1 0 8191 1 0" "1 8192 16383 1 0"; done
for node in 1 2; do expect raft_group_version:13 $node INFO raft; done

# KEEPUSERS: the restore removes the later key, but neither brings back a user nor removes one.
expect OK 1 ACL SETUSER revoked on '>secret' '~*' +get
locals backup
"$server" backup 127.0.0.1:10991 --to "$directory/backups"
expect 1 1 ACL DELUSER revoked
expect OK 1 ACL SETUSER kept on '>secret' '~*' +get
expect OK 1 SET '{b}undone' 1
"$server" restore 127.0.0.1:10991 127.0.0.1:10992 --from "$directory/backups" --replace
locals log

# SpansGroups: a script must not list the keys of only one group.
keys="\"redis.call('set', KEYS[1], redis.pcall('keys', '*').err or 'listed')\""
pipeline "EVAL $keys 1 {b}spans" "EVAL $keys 1 {a}spans"

# SlotRevision: a relayed write that follows an unanswered one.
pipeline "RAFT.ONCE first INCR {a}piped" "RAFT.ONCE second INCR {a}piped"

# NoSlotRevision: only node 2 knows that the slot of {d} moves. It refuses both writes, and node 1 repeats them.
expect OK 2 SET '{d}moving' 0
assign 2 "2 0 8191 1 0 11298 11298 2 7" "3 8192 11297 1 0 11298 11298 3 7 11299 16383 1 0"
pipeline "INCR {d}moving" "INCR {a}overtaking"
assign 2 "1 0 8191 1 0" "1 8192 16383 1 0"

# LacksReplicas
expect OK 1 CONFIG SET min-replicas-to-write 1
pipeline "RAFT.ONCE lonely INCR {b}lonely"
expect OK 1 CONFIG SET min-replicas-to-write 0

# ReleasesToken: a pop through the proxy, above maxmemory.
expect 2 1 RPUSH '{b}jobs' one two
expect OK 1 CONFIG SET maxmemory 1
pipeline "RAFT.ONCE job LPOP {b}jobs"
expect OK 1 CONFIG SET maxmemory 0

# IsOutOfMemory: the heap is full although the data fits, because the names of clients take the rest.
for part in $(seq 8); do expect 1000001 1 SETRANGE "{b}large$part" 1000000 x; done
name=$(head -c 200000 /dev/zero | tr '\0' x)
clients=()
while [[ $(redis-cli -p 10991 RAFT.ONCE "full-${#clients[@]}" INCR '{b}admitted') != OOM* ]]; do
    for _ in $(seq 10); do
        exec {client}<>/dev/tcp/127.0.0.1/10991
        printf '%s\r\n' '*3' \$6 CLIENT \$7 SETNAME \$${#name} "$name" >&"$client"
        clients+=("$client")
    done
    sleep 1.2 # the node measures its heap once a second
done
for client in "${clients[@]}"; do exec {client}<&-; done
expect 8 1 DEL '{b}large'{1..8}
redis-cli -p 10991 GET '{b}admitted'

for key in '{b}last' '{a}last'; do expect OK 1 SET "$key" 1; done
sleep 3 # the archive catches up
for port in 10991 10992; do redis-cli -p $port RAFT.DEBUG DIGEST; done

kill -9 "${processes[@]}"
wait "${processes[@]}" 2>/dev/null || true
tar --directory "$directory" --sort=name --owner=0 --group=0 --mtime=2000-01-01 --exclude='*.spare' \
    -c 1 2 backups | gzip -9n >"$archive"
ls -l "$archive"
