# shellcheck shell=sh
# Fills the empty volume at /data from a snapshot. Success tells the servers that the data is complete, verified and on disk.
# It follows restic.sh.
snapshot=$BOSUN_SNAPSHOT
check_empty
check_room "$BOSUN_DISK_BYTES"
open_repository
if [ "$(id -u)" = 0 ]; then
    set -- "$snapshot" --target /
else
    # Without root, restic would change the owners and still succeed. The volume's own folder is not this user's.
    owners=$(restic ls --no-lock --json "$snapshot" |
        jq -nr 'reduce (inputs | select(.path // "" | startswith("/data/"))) as $file ({}; .["\($file.uid):\($file.gid)"] = 1) | keys[]')
    [ -n "$owners" ] || fail "cannot list the files of the snapshot"
    for owner in $owners; do
        id -G | tr ' ' '\n' | sed "s/^/$(id -u):/" | grep -qx "$owner" ||
            fail "the snapshot has files of $owner, which user $(id -u):$(id -g) cannot create; name their owner with --user and --group"
    done
    set -- "$snapshot:/data" --target /data
fi
# The lock keeps a backup from pruning the blocks that are about to be read.
if [ -z "${BOSUN_READ_ONLY:-}" ] && with_lock cat config >/dev/null; then
    lock=--retry-lock=24h
else
    echo 'Cannot lock the repository, perhaps because it is read-only. A backup that prunes it meanwhile can fail this restore.' >&2
    lock=--no-lock
fi
restore_files() {
    restic restore "$lock" --sparse --verify "$@" &
    # restic must get the time to remove its lock.
    trap 'kill $! 2>/dev/null && wait' EXIT
    # Other pods write to the disk meanwhile, and the files may take more room than they did on the old disk.
    while kill -0 $! 2>/dev/null; do
        sleep 0.2
        check_room 0
    done
    wait $!
    trap - EXIT
}

have_files_grown() {
    taken=$(($(du -sk /data | cut -f 1) << 10))
    [ "$taken" -gt $((BOSUN_DISK_BYTES + BOSUN_DISK_BYTES / 10 + (1 << 20))) ]
}

restore_files "$@"
# restic fills the holes that are smaller than the blocks in which it stores a file.
if have_files_grown; then
    interruptible dig_holes
    # restic compares each file with the snapshot, writes only what differs, and sets the metadata.
    restore_files "$@"
fi
sync -f /data
if have_files_grown; then
    echo "The files take $((taken >> 20)) MiB instead of $((BOSUN_DISK_BYTES >> 20)). If they had holes, 'fallocate --dig-holes FILE' frees them."
fi
