#!/bin/sh
# Keeps backups in a bucket of S3, by the AWS CLI. Name this file in "backup --to", "restore --from" and backup-to.
# A backup of more than 50 GB also needs --expected-size behind "cp".
set -eu
place=${BACKUP_PLACE:-s3://redis-backups/production}

# aws caches a role's credentials in its home, and fails if it cannot. Pods and the systemd service have none, or a
# read-only one. They get a private directory instead, and keep their configuration.
home=${HOME:-$(getent passwd "$(id -u)" | cut -d: -f6)}
cache=$home/.aws/cli/cache
while [ ! -e "$cache" ]; do cache=$(dirname "$cache"); done
if [ ! -w "$cache" ]; then
    export AWS_CONFIG_FILE="${AWS_CONFIG_FILE:-$home/.aws/config}"
    export AWS_SHARED_CREDENTIALS_FILE="${AWS_SHARED_CREDENTIALS_FILE:-$home/.aws/credentials}"
    export PYTHONUSERBASE="${PYTHONUSERBASE:-$home/.local}" # where "pip install --user" has put aws
    HOME=${TMPDIR:-/tmp}/redis-raft-aws-$(id -u)
    export HOME
    # Without any writable directory, credentials other than a role's still work.
    mkdir -m 700 "$HOME" 2>/dev/null || [ -n "$(find "$HOME" -prune -type d -user "$(id -u)" 2>/dev/null)" ] || HOME=$home
fi

case $1 in
    put) exec aws s3 cp --only-show-errors - "$place/$2" ;;
    get) exec aws s3 cp --only-show-errors "$place/$2" - ;;
    list)
        # "ls" of an empty place prints nothing and ends with 1. Everything else that fails is an error.
        listing=$(aws s3 ls "$place/" 2>&1) || {
            status=$?
            if [ "$status" != 1 ] || [ -n "$listing" ]; then printf '%s\n' "$listing" >&2; exit "$status"; fi
        }
        printf '%s\n' "$listing" | awk '{ print $4 }' ;;
    delete) exec aws s3 rm --only-show-errors "$place/$2" ;;
esac
