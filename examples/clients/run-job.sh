#!/usr/bin/env bash
# Runs a command as a Job with grpcurl and jq, and prints each line once, also if servers die. grpcurl needs no .proto files.
# Usage: run-job.sh CREDENTIALS KEY PROGRAM [ARGUMENT...]
set -euo pipefail
credentials=${1:?the file from bosun invite program} key=${2:?the name of this run}
shift 2

login() { jq --raw-output "$1" "$credentials"; }
# In a variable, because other users of the machine can see arguments.
TOKEN=$(login .token)
export TOKEN
request=$(jq --null-input --arg key "$key" '{$key, command: {args: $ARGS.positional}}' --args -- "$@")
events=$(mktemp)
trap 'rm "$events"' EXIT

while true; do
    for server in $(login '.servers[]'); do
        code=0
        # shellcheck disable=SC2016 # grpcurl expands the variable.
        jq --slurp --argjson request "$request" '$request + {cursor: last.cursor}' "$events" |
            grpcurl -cacert <(login .ca) -authority "$(login .serverName)" -expand-headers -H 'authorization: Bearer ${TOKEN}' \
                -connect-timeout 2 -keepalive-time 10 -d @ "$server" bosun.api.v1.Jobs/Run |
            tee -a "$events" | jq --unbuffered --join-output '.output.text // empty' || code=$?
        # grpcurl exits with 1 if it cannot connect, and with 64 + the gRPC code. UNAVAILABLE is 14.
        case $code in
            0) jq --slurp --exit-status 'last.result.outcome == "COMPLETE"' "$events" >/dev/null && exit 0 || exit 1 ;;
            1 | 78) sleep 0.5 ;;
            *) exit "$code" ;;
        esac
    done
done
