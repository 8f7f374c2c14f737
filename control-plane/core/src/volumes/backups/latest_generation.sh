# Reports the claim's snapshot with the highest generation, of any line. It follows restic.sh.
# shellcheck shell=sh

open_repository
interruptible restic snapshots --no-lock --json --tag complete --host "$BOSUN_HOST" >/tmp/snapshots
jq -c 'map({id: .short_id, generation: (.tags[] | select(startswith("generation=")) | .[11:] | tonumber)}) | max_by(.generation)' \
    /tmp/snapshots >/dev/termination-log
