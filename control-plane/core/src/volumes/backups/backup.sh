# Backs up /data. It follows restic.sh, and mod.rs sets its variables.
# shellcheck shell=sh

unreadable='Some files cannot be read, so the backup does not count. Name their owner with --user, or use --user 0.'
first_file=$(find /data -path /data/lost+found -prune -o ! -type d -print -quit) || fail "$unreadable"
[ -n "$first_file" ] || fail 'The volume has no files. Check that the application writes to this claim.'
open_repository
# A restore checks its disk by this size. With --live, du complains of files that vanish.
disk=disk=$(($(du -sk /data 2>/dev/null | cut -f 1) << 10))

[ "$BOSUN_IS_LIVE" = false ] || echo 'This backup is live: files may change while they are copied, which corrupts a database.'

# Each run reads the next of 30 parts of the stored data. The last complete snapshot says which part its run has read.
own() { restic snapshots --no-lock --json --host "$BOSUN_HOST" --tag "$1,$BOSUN_LINE_TAG"; }
part=$(own complete | jq -e '[max_by(.time).tags[]? | select(startswith("part=")) | .[5:] | tonumber][0] // 0') ||
    fail 'Cannot list the snapshots.'
part=$((part % 30 + 1))

# restic also saves a snapshot if it has skipped files (exit code 3). So a snapshot only counts once it has the tag "complete".
# --force reads all files, because a write through mmap may change no timestamp.
run=run=$(cat /proc/sys/kernel/random/uuid)
with_lock backup --host "$BOSUN_HOST" --tag "unfinished,$run,$disk,part=$part,$BOSUN_TAGS" --force --exclude /data/lost+found /data ||
    case $? in
    3) fail "$unreadable" ;;
    *) fail 'The backup has failed.' ;;
    esac

# The snapshot shares the blocks of earlier ones, so it is only as good as they are. 64 packs have about 1 GiB at most.
subset=$part/30
[ "$(restic list packs --no-lock | wc -l)" -gt 64 ] || subset=1/1
echo "Checking the repository, and reading part $subset of its data."
with_lock check --quiet --with-cache --read-data-subset "$subset" ||
    fail "The repository is damaged or cannot be read, so the backup does not count. Run each command 'restic repair' above as
'bosun volume restic ${BOSUN_HOST#*/} -n ${BOSUN_HOST%/*} -- repair ...', or else 'repair index' and 'repair snapshots --forget'. Then back up again."

echo 'Marking the snapshot as complete, which gives it a new id.'
# The exit code does not say whether restic has written the new snapshot, or only failed to remove the old one.
with_lock tag --quiet --tag "$run" --remove unfinished --add complete || true
snapshot=$(own "complete,$run" | jq -er '.[0].short_id') || fail 'Cannot mark the snapshot as complete.'

if [ "$(own "unfinished,$run" | jq length)" = 0 ]; then
    # The cluster of another line may still run, and keeps its own snapshots.
    echo 'Removing old snapshots.'
    with_lock forget --quiet --host "$BOSUN_HOST" --tag "unfinished,$BOSUN_LINE_TAG" --keep-last 3
    # shellcheck disable=SC2086 # Several options.
    with_lock forget --quiet --host "$BOSUN_HOST" --tag "complete,$BOSUN_LINE_TAG" --prune $BOSUN_KEEP
else
    echo 'The repository refuses deletions, so it is append-only, and old snapshots stay.'
fi
echo "Snapshot $snapshot of $BOSUN_HOST is complete."
