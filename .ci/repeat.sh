#!/usr/bin/env bash
# Repeats the default tests that have real threads, beside a busy loop on each processor. It ends at the first failure.
#   .ci/repeat.sh [ROUNDS]    after a build with -c Release; the default is 100 rounds
set -euo pipefail
cd "$(dirname "$0")/.."
rounds=${1:-100}
selection="cat == Threads and cat != Long"

loops=()
trap 'kill "${loops[@]}"' EXIT
for _ in $(seq "$(getconf _NPROCESSORS_ONLN)"); do
    while :; do :; done &
    loops+=($!)
done

for round in $(seq "$rounds"); do
    for project in Raft.Core.Tests Redis.Server.Tests; do
        if ! output=$(dotnet test -c Release --no-build "$project" -- NUnit.Where="$selection"); then
            printf '%s\nRound %s of %s failed.\n' "$output" "$round" "$rounds"
            exit 1
        fi
    done
done
echo "All $rounds rounds passed."
