#!/bin/sh
# Keeps backups in a bucket of S3, by the AWS CLI. Name this file in "backup --to", "restore --from" and backup-to.
# A backup of more than 50 GB also needs --expected-size behind "cp".
set -eu
place=${BACKUP_PLACE:-s3://redis-backups/production}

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
