# shellcheck shell=sh
# What restore.sh and move.sh check of the new volume at /data. BOSUN_CLAIM_BYTES is the claim's request.

# A PersistentVolume that was made by hand may have somebody's files.
check_empty() {
    [ -z "$(find /data -mindepth 1 -maxdepth 1 ! -name lost+found)" ] ||
        fail "the new volume has files already; give the claim's class an empty PersistentVolume"
}

# check_room BYTES: as much stays free for the node as after a clone, but a claim may fill a disk of its own size.
check_room() {
    disk=$(($(stat -f -c '%b * %S' /data)))
    free=$(($(stat -f -c '%a * %S' /data)))
    reserve=$((disk > BOSUN_CLAIM_BYTES ? disk / 9 : 0))
    [ "$reserve" -le $((11 << 30)) ] || reserve=$((11 << 30))
    [ $((free - $1)) -ge "$reserve" ] ||
        fail "the data does not fit on the new disk, of which $((reserve >> 20)) MiB must stay free; make room, or choose another node with --to"
}
