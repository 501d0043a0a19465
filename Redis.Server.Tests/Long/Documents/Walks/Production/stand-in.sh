#!/bin/bash
# Stands in for the program of its file name on the machines of machines.sh, as far as the manual uses that program.
set -eu
disk=$ROOT/$MACHINE

# In a user namespace with a single id, every user is root, and only loses its capabilities.
has_one_id() { [ "$(awk '{ ids += $3 } END { print ids }' /proc/self/uid_map)" = 1 ]; }

add_user() { # name id
    local id=$2
    if has_one_id; then id=0; fi
    if grep -q "^$1:" /etc/passwd; then echo "useradd: user '$1' already exists"; exit 9; fi
    echo "$1:x:$id:$id::/home/$1:/usr/sbin/nologin" >>/etc/passwd
    echo "$1:x:$id:" >>/etc/group
}

become() { # user command...
    local groups=--clear-groups
    if has_one_id; then groups=--keep-groups; fi
    HOME=/home/$1 exec setpriv --reuid "$1" --regid "$1" $groups --bounding-set=-all --no-new-privs "${@:2}"
}

# on root@HOST COMMAND. Machine N has the address 10.0.0.N.
on() {
    local address
    address=$(getent hosts "${1#root@}" | cut -d' ' -f1)
    (unset REDISCLI_AUTH && machine "${address##*.}" "$2")
}

setting() { sed -n "s/^$1=//p" "/etc/systemd/system/$unit.service"; }

run_unit() {
    if [ "$unit" = haproxy ]; then exec haproxy -W -db -f /etc/haproxy/haproxy.cfg; fi
    if [ -n "$(setting StateDirectory)" ]; then
        install -d -m "$(setting StateDirectoryMode)" -o "$(setting User)" "/var/lib/$(setting StateDirectory)"
    fi
    cd /
    # shellcheck disable=SC2046
    become "$(setting User)" env -i "HOME=/home/$(setting User)" DOTNET_TieredPGO=0 $(setting Environment) \
        $(setting ExecStart)
}

# Restart=on-failure, except after the exit codes in RestartPreventExitStatus.
supervise() {
    while :; do
        run_unit &
        echo $! >"$state.pid"
        wait $! && status=0 || status=$?
        echo "$unit exited with $status"
        if [ -e "$state.stop" ]; then break; fi
        case " 0 127 $(setting RestartPreventExitStatus) " in *" $status "*) break ;; esac
        sleep 1
    done
    rm "$state.pid"
}

start() {
    if [ -e "$state.pid" ]; then return; fi
    rm -f "$state.stop"
    supervise >>"$disk/output" 2>&1 </dev/null &
    until [ -s "$state.pid" ] || ! kill -0 $! 2>/dev/null; do sleep 0.02; done
    # Type=notify
    if [ "$unit" = haproxy ]; then return; fi
    until [ -n "$(ss -Hltn 'sport = 6379 or sport = 6380')" ]; do
        if [ ! -e "$state.pid" ]; then tail -n 3 "$disk/output"; exit 1; fi
        sleep 0.05
    done
}

stop() {
    touch "$state.stop"
    if [ -e "$state.pid" ]; then kill "$(cat "$state.pid")"; fi
    while [ -e "$state.pid" ]; do sleep 0.02; done
}

case "${0##*/} $*" in
    'ssh '*) on "$1" "${*:2}" ;;
    'scp '*)
        mode=$(stat -c %a "$1")
        on "${2%%:*}" "to=${2#*:}; [ ! -d \$to ] || to=\$to/${1##*/}; cat >\$to && chmod $mode \$to" <"$1"
        ;;
    'apt-get install -y haproxy') add_user haproxy 99 ;;
    'apt-get install '*) ;;
    'useradd --uid '*) add_user "${*: -1}" "$2" ;;
    'runuser -u '*) become "$2" "${@:4}" ;;
    'systemctl '*)
        unit=${*: -1} state=$disk/services/${*: -1}
        case "${*:1:$#-1}" in
            start | 'enable --now') start ;;
            stop | 'disable --now') stop ;;
            restart) stop; start ;;
            reload) haproxy -c -q -f /etc/haproxy/haproxy.cfg; kill -USR2 "$(cat "$state.pid")" ;;
            *) echo "no stand-in for systemctl $*"; exit 1 ;;
        esac
        ;;
    *) echo "no stand-in for ${0##*/} $*"; exit 1 ;;
esac
