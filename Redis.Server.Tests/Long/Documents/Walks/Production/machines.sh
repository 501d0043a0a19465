# shellcheck shell=bash
# Sourced by the shell of Machines, inside its namespaces. Gives each machine its own /etc, /usr/local/bin and home,
# and all of them one /mnt/backup.

# share DIRECTORY NAME: makes a directory readable as /run/NAME, even if it lies in somebody's home.
share() {
    mkdir -p "/run/$2" && mount --rbind "$1" "/run/$2"
}

# erase N: installs an empty system on a machine.
erase() {
    local disk=$ROOT/$1 file linked=()
    rm -rf "${disk:?}"/{data,etc,programs,home,services}
    mkdir -p "$disk"/{data,etc/systemd/system,etc/haproxy,programs,home,services}
    for file in /run/host/etc/*; do
        case ${file##*/} in systemd | haproxy | redis-raft | passwd | group) ;; *) linked+=("$file") ;; esac
    done
    ln -s "${linked[@]}" "$disk/etc"
    printf 'root:x:0:0::/root:/bin/bash\n' >"$disk/etc/passwd"
    printf 'root:x:0:\n' >"$disk/etc/group"
}

machine() {
    # shellcheck disable=SC2016
    MACHINE=$1 HOME=$ROOT/$1/home ip netns exec "m$1" bash -c '
        mount --bind "$0/data" /var/lib/redis-raft && mount --bind "$0/mnt" /mnt &&
        mount --bind "$ROOT/store" /mnt/backup && mount --bind "$0/programs" /usr/local/bin &&
        mount --bind "$0/etc" /etc && cd && eval "$1"' "$ROOT/$1" "$2"
}

# signal NAME N: signals every process of a machine. They all belong to this shell's process namespace.
signal() {
    ip netns pids "m$2" | xargs -r kill "-$1" 2>/dev/null
}

# open_terminal N: the operator's shell, which keeps its variables, functions and directory.
open_terminal() {
    coproc TERMINAL { machine "$1" 'exec bash' 2>&1; }
}

terminal() {
    local answer
    printf 'eval %q </dev/null || echo "exit status $?"; printf "\\0"\n' "$1" >&"${TERMINAL[1]}"
    IFS= read -r -d '' answer <&"${TERMINAL[0]}"
    printf %s "$answer"
}

umask 022
mount --make-shared /run # so that running machines see later shares
share /etc host/etc
share /usr/local/bin host/bin
ln -s /usr /run/host/usr
mkdir "$ROOT/store" /run/stand-ins
for name in ssh scp apt-get useradd runuser systemctl; do
    install -m 755 "${BASH_SOURCE[0]%/*}/stand-in.sh" "/run/stand-ins/$name"
done
rm "$ROOT/bin/redis-raft-server"
export PATH=/run/stand-ins:/usr/local/bin:$PATH:/run/host/bin
export -f machine
