#!/usr/bin/env bash
# The driver for ../transactions.py. One run of kcat is one transaction: the end of its input commits, and a signal aborts.
set -uo pipefail

while read -r command values; do
    case $command in
    begin)
        exec 3> >(exec kcat -b "$KAFKA" -P -t "$TOPIC" -K : -m 60 -X "transactional.id=$TRANSACTIONAL_ID" 2>"kcat-$$.err")
        producer=$!
        ;;
    send)
        for value in $values; do echo "$value:$value"; done >&3
        # kcat reads whole blocks, and skips empty lines.
        printf '\n%.0s' {1..4096} >&3
        ;;
    commit | abort)
        if [ "$command" = abort ]; then kill "$producer"; fi
        exec 3>&-
        wait "$producer"
        cat "kcat-$$.err" >&2
        if ! grep -qE 'successfully committed|Aborting transaction due to termination signal' "kcat-$$.err"; then
            echo "error $(tail -n 1 "kcat-$$.err")"
            continue
        fi
        ;;
    esac
    echo ok
done
