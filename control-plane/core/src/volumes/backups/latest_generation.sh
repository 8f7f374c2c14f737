# Reports the claim's snapshot with the highest generation, of any line. It follows restic.sh.
# shellcheck shell=sh

open_repository
interruptible restic snapshots --no-lock --json --tag complete --host "$BOSUN_HOST" >/tmp/snapshots
# A snapshot of 0.6.0 has no generation, but its claim's creation is a lower bound.
jq -c "${origin:?}"'
    map({id: .short_id, generation: (tag("generation=") // (claim | .creationTimestamp // empty | fromdate) | tonumber)})
    | max_by(.generation)' /tmp/snapshots >/dev/termination-log
