#!/bin/bash
# make-groups.sh SERVER ARCHIVE [migrating]: the data of two shard groups of this server program, for ReleasedGroupTests.
# Each group has three nodes, of which two have a snapshot. With "migrating", they are killed while slot 3300 moves.
# Prints each group's digest. Needs redis-cli, and the ports 10981 to 10986.
set -euo pipefail
server=$1 archive=$(realpath "$2") migrating=${3:-}
a=aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa b=bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb
directory=$(mktemp -d)
processes=()
trap 'kill -9 "${processes[@]}" 2>/dev/null || true; rm -rf "$directory"' EXIT

# Repeats a request at node 1 to 6 until its reply has the expected text.
expect() { # text node word...
    local reply
    for _ in $(seq 150); do
        reply=$(redis-cli -p $((10980 + $2)) "${@:3}" 2>&1) && [[ $reply == *"$1"* ]] && return
        sleep 0.1
    done
    echo "${*:3}: $reply" >&2
    exit 1
}

assign() { # ranges-of-a ranges-of-b, each as COUNT FIRST LAST TYPE SESSION...
    local -a own other
    read -ra own <<<"$1"
    read -ra other <<<"$2"
    for node in 4 1; do
        expect OK "$node" RAFT.SHARDGROUP REPLACE 2 \
            $a "${own[0]}" 1 "${own[@]:1}" ${a}00000001 127.0.0.1:10981 \
            $b "${other[0]}" 1 "${other[@]:1}" ${b}00000001 127.0.0.1:10984
    done
}

write() { # name
    expect OK 1 MSET "{b}$1" "$1 of a" "{b}$1-too" second
    expect OK 1 SET "{c}$1" stays
    expect 3 4 RPUSH "{a}$1" 1 2 3
    expect 1 1 RAFT.ONCE "$1" INCR "{c}$1-visits"
    expect OK 1 ACL SETUSER "$1-a" on '>secret' '~*' +get
    expect OK 4 ACL SETUSER "$1-b" on '>secret' '~*' +get
    expect OK 1 ACL SETUSER "$1-deleted" on
    expect "$1-deleted" 4 ACL USERS
    expect 1 4 ACL DELUSER "$1-deleted"
    expect "$1" 4 FUNCTION LOAD "#!lua name=$1"$'\n'"redis.register_function('$1', function() return 42 end)"
    expect "$1" 1 FUNCTION LIST
}

for node in 1 2 3 4 5 6; do
    slots=0:16383
    [ "$node" -le 3 ] || slots=
    mkdir "$directory/$node"
    "$server" --port $((10980 + node)) --bind 127.0.0.1 --dir "$directory/$node" --logfile "$directory/$node.log" \
        --raft.addr 127.0.0.1:$((10980 + node)) --enable-debug-command yes --once-retention 1000000000 \
        --raft.sharding yes --raft.slot-config "$slots" --raft.shardgroup-update-interval 200 \
        --raft.election-timeout 5000 &
    processes+=($!)
done
expect OK 1 RAFT.CLUSTER INIT $a
expect OK 4 RAFT.CLUSTER INIT $b
for node in 2 3; do expect OK $node RAFT.CLUSTER JOIN 127.0.0.1:10981; done
for node in 5 6; do expect OK $node RAFT.CLUSTER JOIN 127.0.0.1:10984; done
for node in 1 4; do expect num_voting_nodes:3 $node INFO raft; done

assign "1 0 8191 1 0" "1 8192 16383 1 0"
write snapshot
for node in 1 2 4 5; do expect OK $node RAFT.DEBUG COMPACT; done
write log
if [ -n "$migrating" ]; then
    assign "3 0 3299 1 0 3300 3300 3 7 3301 8191 1 0" "2 3300 3300 2 7 8192 16383 1 0"
    expect OK 1 MIGRATE "" "" "" "" "" KEYS "{b}snapshot" "{b}log"
    for node in 1 4; do expect OK $node RAFT.DEBUG COMPACT; done
fi
sleep 2 # the groups exchange their lists of nodes, and the followers catch up
for port in 10981 10984; do redis-cli -p $port RAFT.DEBUG DIGEST; done

kill -9 "${processes[@]}"
wait "${processes[@]}" 2>/dev/null || true
tar --directory "$directory" --sort=name --owner=0 --group=0 --mtime=2000-01-01 --exclude='*.log' --exclude='*.spare' \
    -c 1 2 3 4 5 6 | gzip -9n >"$archive"
ls -l "$archive"
