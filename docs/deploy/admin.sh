# shellcheck shell=bash
# Prepares a bash for the cluster of docs/production.md. Run ". ./admin.sh" in the directory that has the certificates
# and the file "passwords". The commands of the manual then work as they are written.

# shellcheck source=/dev/null
. ./passwords
export REDISCLI_AUTH=$ADMIN_PASSWORD APP_PASSWORD
admin_tls=(--tls --cacert "$PWD/ca.crt" --cert "$PWD/client.crt" --key "$PWD/client.key")

redis-cli() {
    command redis-cli "${admin_tls[@]}" "$@"
}

# Only the subcommands that connect to nodes take the options for TLS.
redis-raft-server() {
    case "$* " in
        'backup list '* | 'backup log '*) ;;
        'status '* | 'backup '* | 'restore '* | 'reshard '* | 'rebalance '* | 'migrate '*)
            set -- "$@" "${admin_tls[@]}"
            ;;
    esac
    command redis-raft-server "$@"
}

# authority NAME FILE: makes a certificate authority, with its certificate in FILE and its key in ca.key.
authority() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj "/CN=$1" \
        -addext keyUsage=critical,keyCertSign -keyout ca.key -out "$2"
}

# certify NAME ALTERNATIVE-NAMES: makes NAME.crt and NAME.key, signed by the first authority in ca.crt.
certify() {
    openssl req -x509 -CA ca.crt -CAkey ca.key -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 825 \
        -subj "/CN=$1" -addext basicConstraints=CA:false -addext "subjectAltName=$2" -keyout "$1.key" -out "$1.crt"
}

# deliver HOST FILE...: puts files into a node's /etc/redis-raft, each at once and readable only by the service.
deliver() {
    local file
    for file in "${@:2}"; do
        # shellcheck disable=SC2029 # the name is meant to be expanded here
        ssh "root@$1" "cd /etc/redis-raft && umask 077 && cat >.new && chown redis-raft:redis-raft .new &&
            mv .new $(printf %q "${file##*/}")" <"$file" || return
    done
}
