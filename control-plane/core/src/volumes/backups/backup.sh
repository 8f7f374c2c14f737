# Backs up /data. It follows restic.sh, and mod.rs sets its variables.
# shellcheck shell=sh

unreadable='Some files cannot be read, so the backup does not count. Name their owner with --user, or use --user 0.'
first_file=$(find /data -path /data/lost+found -prune -o ! -type d -print -quit) || fail "$unreadable"
[ -n "$first_file" ] || fail 'The volume has no files. Check that the application writes to this claim.'
open_repository
# A restore checks its disk by this size. With --live, du complains of files that vanish.
disk=disk=$(($(du -sk /data 2>/dev/null | cut -f 1) << 10))

[ "$BOSUN_IS_LIVE" = false ] || echo 'This backup is live: files may change while they are copied, which corrupts a database.'

restic_command="bosun volume restic ${BOSUN_HOST#*/} -n ${BOSUN_HOST%/*} --"
# Lists the snapshots by their time, the oldest first.
own() { restic snapshots --no-lock --json --host "$BOSUN_HOST" --tag "$1,$BOSUN_LINE_TAG"; }
previous=$(own complete | jq -ec 'last // {}') || fail 'Cannot list the snapshots.'

# Each run reads the next of 30 parts of the stored data. The last complete snapshot says which part its run has read.
part=$(printf '%s' "$previous" | jq '[.tags[]? | select(startswith("part=")) | .[5:] | tonumber][0] // 0')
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
    fail "The repository is damaged or cannot be read, so the backup does not count. Repair it with '$restic_command repair ...':
1. Run 'repair packs' as printed above, or else 'repair index'. If restic cannot load a snapshot, delete its file in the repository's snapshots/.
2. Back up each claim of the repository again. That uploads the lost blocks that the volumes still have.
3. Only if backups still fail, run 'repair snapshots --forget'. It cuts the lost blocks out of the older snapshots."

echo 'Marking the snapshot as complete, which gives it a new id.'
# A repair that cuts files short keeps the tags, but changes the tree. So a restore compares the tree with this tag.
tree=$(own "unfinished,$run" | jq -er '.[0].tree') || fail 'Cannot list the snapshots.'
# The exit code does not say whether restic has written the new snapshot, or only failed to remove the old one.
with_lock tag --quiet --tag "$run" --remove unfinished --add "complete,tree=$tree" || true
snapshot=$(own "complete,$run" | jq -er '.[0].short_id') || fail 'Cannot mark the snapshot as complete.'

# Restores and the removal of old snapshots go by time.
latest=$(own complete | jq -r 'last.short_id')
[ "$latest" != "$(printf '%s' "$previous" | jq -r .short_id)" ] ||
    fail "Snapshot $snapshot is saved, but a restore would prefer the earlier snapshot $latest, which has a later time. Check this node's clock.
If the clock is right, remove that snapshot with '$restic_command forget $latest'."

if [ "$(own "unfinished,$run" | jq length)" = 0 ]; then
    # The cluster of another line may still run, and keeps its own snapshots.
    echo 'Removing old snapshots.'
    with_lock forget --quiet --host "$BOSUN_HOST" --tag "unfinished,$BOSUN_LINE_TAG" --keep-last 3
    # A claim that was deleted by mistake comes back empty, and its backups must not push out the last one of the earlier claim.
    last_of_claims=$(own complete | jq -r "${origin:?}"'
        group_by(claim | .uid)[] | last | tag("run=") // empty | "--keep-tag=run=" + .') || fail 'Cannot list the snapshots.'
    # shellcheck disable=SC2086 # Several options.
    with_lock forget --quiet --host "$BOSUN_HOST" --tag "complete,$BOSUN_LINE_TAG" --prune $BOSUN_KEEP $last_of_claims
else
    echo 'The repository refuses deletions, so it is append-only, and old snapshots stay.'
fi
echo "Snapshot $snapshot of $BOSUN_HOST is complete."
