# Backs up /data. It follows restic.sh.
# shellcheck shell=sh

# Runs restic as soon as it gets its lock (exit code 11 until then). The lock of a killed pod is stale after 30 minutes.
with_lock() {
    while true; do
        interruptible restic --retry-lock 1m "$@" && return
        code=$?
        [ "$code" = 11 ] || return "$code"
        interruptible restic unlock || return
    done
}

unreadable='Some files cannot be read, so the backup does not count. Name their owner with --user, or use --user 0.'
first_file=$(find /data -path /data/lost+found -prune -o ! -type d -print -quit) || fail "$unreadable"
[ -n "$first_file" ] || fail 'The volume has no files. Check that the application writes to this claim.'
open_repository
# A restore checks its disk by this size. With --live, du complains of files that vanish.
disk=disk=$(($(du -sk /data 2>/dev/null | cut -f 1) << 10))

# restic also saves a snapshot if it has skipped files (exit code 3). So a snapshot only counts once it has the tag "complete".
# --force reads all files, because a write through mmap may change no timestamp.
run=run=$(cat /proc/sys/kernel/random/uuid)
with_lock backup --host "$BOSUN_HOST" --tag "unfinished,$run,$disk,$BOSUN_TAGS" --force --exclude /data/lost+found /data || case $? in
3) fail "$unreadable" ;;
*) fail 'The backup has failed.' ;;
esac
echo 'Marking the snapshot as complete, which gives it a new id.'
with_lock tag --quiet --tag "$run" --remove unfinished --add complete
# `restic tag` only warns if it cannot write.
snapshot=$(restic snapshots --no-lock --json --tag "complete,$run" | jq -er '.[0].short_id') || fail 'Cannot mark the snapshot as complete.'

echo 'Removing old snapshots, and checking the repository.'
with_lock forget --quiet --host "$BOSUN_HOST" --tag unfinished --keep-last 3
# shellcheck disable=SC2086 # Several options.
with_lock forget --quiet --host "$BOSUN_HOST" --tag complete --prune $BOSUN_KEEP
with_lock check --quiet --with-cache
echo "Snapshot $snapshot of $BOSUN_HOST is complete."
