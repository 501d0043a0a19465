#!/usr/bin/env bash
# Runs README's two commands as a newcomer does: in a copy of the sources without their history, not as root, without
# CI's variables, and with only dotnet on the PATH. The sockets and the stacks are those of Windows and macOS.
# The machine is unlike ours in its processors, its limit of open files, its time zone and its temporary folder.
#   .ci/newcomer.sh              both commands, with 16 processors
#   .ci/newcomer.sh PROCESSORS   only the tests, with so many processors and the sockets of Linux
set -euo pipefail
ulimit -s 1536 -n 1024
export RAFT_EPOLL=0 TZ=Asia/Kathmandu
cd "$(dirname "$0")/.."

home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT
temporary="$home/Zoë Müller 李"
mkdir -p "$home/bin" "$home/sources" "$temporary" "$home/.nuget"
# tar exits with 1 if a folder changes meanwhile, as it does during a build.
{ tar -c --exclude=.git --exclude=artifacts --exclude=bin --exclude=obj . || [ $? = 1 ]; } | tar -x -C "$home/sources"
ln -s "$(readlink -f "$(command -v dotnet)")" "$home/bin/dotnet"
# The machine's package sources stay in effect.
if [ -d "$HOME/.nuget/NuGet" ]; then cp -RL "$HOME/.nuget/NuGet" "$home/.nuget"; fi

newcomer=(env -u CI -u REDIS8_SERVER -u REDIS_RAFT_SERVER -u NODE_PATH -u PYTHONPATH -u NUGET_PACKAGES
    HOME="$home" TMPDIR="$temporary" PATH="$home/bin")
if [ "$(id -u)" = 0 ]; then
    chown -R nobody "$home"
    newcomer=(setpriv --reuid=nobody --regid="$(id -g nobody)" --clear-groups "${newcomer[@]}")
fi
trap '"${newcomer[@]}" dotnet build-server shutdown >/dev/null || true; rm -rf "$home"' EXIT

cd "$home/sources"
if [ $# -gt 0 ]; then
    # The build sees the real processors, so that its time does not depend on the argument.
    "${newcomer[@]}" dotnet build -c Release
    RAFT_EPOLL=1 DOTNET_PROCESSOR_COUNT=$1 "${newcomer[@]}" dotnet test -c Release --no-build -m:2
    exit
fi

DOTNET_PROCESSOR_COUNT=16 "${newcomer[@]}" dotnet test -c Release

ask() { # port command; prints the first line of the reply
    (exec 3<>"/dev/tcp/127.0.0.1/$1" && printf '%s\r\n' "$2" >&3 && timeout 15 head -n 1 <&3 | tr -d '\r') 2>/dev/null
}

timeout 180 "${newcomer[@]}" dotnet run -c Release --project Redis.Server -- local-cluster &
cluster=$!
until [ "$(ask 5001 'SET greeting hello') $(ask 5002 'STRLEN greeting')" = "+OK :5" ]; do
    kill -0 "$cluster" 2>/dev/null || { echo "README's cluster did not serve."; exit 1; }
    sleep 0.5
done
kill "$cluster"
wait "$cluster" || true
