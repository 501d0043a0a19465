#!/bin/bash
# make.sh SERVER ARCHIVE: the data of three nodes of this server program, killed amid their work, for ReleaseTests: snapshots, and entries
# of the log behind them. docs/internals/development.md says when one is due. Needs redis-cli, and the ports free.
set -euo pipefail
server=$1 archive=$(realpath "$2") ports=(10971 10972 10973)
directory=$(mktemp -d)
processes=()
trap 'kill -9 "${processes[@]}" 2>/dev/null; rm -rf "$directory"' EXIT
cli() { redis-cli -p "${ports[0]}" "$@"; }

for i in 1 2 3; do
    port=${ports[i - 1]}
    mkdir "$directory/$i"
    "$server" --port "$port" --bind 127.0.0.1 --dir "$directory/$i" --raft.addr "127.0.0.1:$port" --enable-debug-command yes --logfile "$directory/$i.log" &
    processes+=($!)
    until redis-cli -p "$port" PING >/dev/null 2>&1; do sleep 0.1; done
done
cli RAFT.CLUSTER INIT
for port in "${ports[@]:1}"; do redis-cli -p "$port" RAFT.CLUSTER JOIN "127.0.0.1:${ports[0]}"; done

cli <<'DATA'
SET string value
SET number 42
SET expires later PXAT 4102444800000
SETRANGE long 3000 end
SETBIT bits 77 1
PFADD estimate a b c
RPUSH list a 1 -70000 "two words"
SADD integers 1 2 300000
SADD words x y z
ZADD scores 1 one 2.5 more -inf least
GEOADD places 13.361389 38.115556 Palermo
HSET hash field value number 7
HSET times stays 1 goes 2
HPEXPIREAT times 4102444800000 FIELDS 1 goes
EVAL "for i = 1, 600 do redis.call('RPUSH', 'many', i); redis.call('HSET', 'large', 'f' .. i, i); redis.call('SADD', 'members', 'm' .. i); redis.call('ZADD', 'ranks', i, 'r' .. i) end" 0
HPEXPIREAT large 4102444800123 FIELDS 2 f1 f600
FUNCTION LOAD "#!lua name=library\nredis.register_function('twice', function(keys, args) return 2 * args[1] end)"
SCRIPT LOAD "return 'known'"
ACL SETUSER ann on >secret ~a* +get
DATA
# What 0.1.0 has not: it refuses all of that. Later ones do so until all nodes have said what they know.
hasMore=
for _ in $(seq 50); do
    if [ "$(echo SELECT 5 | cli)" = OK ] && [ "$(cli -n 5 XADD stream 1-1 field value)" = 1-1 ]; then hasMore=yes; break; fi
    sleep 0.1
done
[ -z "$hasMore" ] || cli -n 5 <<'DATA'
XADD stream 2-1 field later
XADD stream 3-1 field gone
XDEL stream 3-1
XGROUP CREATE stream group 0
XREADGROUP GROUP group consumer COUNT 1 STREAMS stream >
SET string "of database 5"
DATA
for port in "${ports[@]}"; do redis-cli -p "$port" RAFT.DEBUG COMPACT; done
cli <<'DATA'
MSET behind 1 string "value behind"
LPUSH list front
HSET large f601 601
DEL number
DATA
[ -z "$hasMore" ] || cli -n 5 XADD stream 4-1 field behind
cli RAFT.DEBUG DIGEST

kill -9 "${processes[@]}"
wait "${processes[@]}" 2>/dev/null || true
tar --directory "$directory" --sort=name --owner=0 --group=0 --mtime=2000-01-01 --exclude='*.log' --exclude='*.spare' -c 1 2 3 | gzip -9n > "$archive"
ls -l "$archive"
