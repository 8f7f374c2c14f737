# shellcheck shell=bash
# The steps of `bosun volume move` in its two pods; the arguments name one. /data is the volume, and /tmp is the pod's own.
set -euo pipefail
export LC_ALL=C
cd /data
# Only root can give the volume's own folder an owner and a mode.
top_depth=$((EUID != 0))
tar_options=(--record-size=256K --numeric-owner --acls --xattrs '--xattrs-include=*' --xattrs-exclude=security.selinux)

fail() { echo "$1" >&2 && exit 1; }

# A socket means nothing without its process, and lost+found belongs to the file system.
files() { find . -mindepth "$top_depth" -path ./lost+found -prune -o ! -type s "$@"; }

# The main process of both pods. Success tells the servers that the data is complete, verified and on disk.
serve() {
    trap 'exit 1' TERM
    until [ -e /tmp/verified ]; do sleep 1; done
}

# Runs before the claim's pods are stopped. Says so if an interrupted command has left nothing to do.
prepare() {
    [[ $(tar --version) = *GNU* ]] || fail 'the image has no GNU tar; choose another with --image'
    [ -e /tmp/was-empty ] || check_empty
    touch /tmp/was-empty
    [ ! -e /tmp/verified ] || echo verified
}

size() { du --summarize --block-size=1 --exclude=./lost+found . | cut -f 1; }

send() { files -print0 | tar --create --file=- --format=posix --sparse "${tar_options[@]}" --no-recursion --null --files-from=-; }

# Keeps out the steps of another run of the command, which end with EX_TEMPFAIL.
lock() {
    exec 9</tmp/was-empty
    flock --timeout 20 9 && [ ! -e /tmp/verified ] || exit 75
}

# receive BYTES
receive() {
    lock
    # An interrupted copy may have left folders that their owner cannot write to.
    files -type d ! -name . -exec chmod u+rwx {} +
    find . -mindepth 1 -maxdepth 1 ! -name lost+found -exec rm -rf {} +
    check_room "$1"
    # tar only warns of an extended attribute that it cannot set.
    if ! errors=$(tar --extract --file=- --same-owner --same-permissions --warning=no-timestamp "${tar_options[@]}" 2>&1) ||
        [ -n "$errors" ]; then
        fail "${errors:-tar was killed}"
    fi
}

digest() {
    {
        files -printf '%p %y %m %U %G %l\0' | sort --zero-terminated
        files -type f -print0 | sort --zero-terminated | xargs --null --no-run-if-empty cksum
    } | sha256sum
}

# verify DIGEST
verify() {
    lock
    [ "$(digest)" = "$1" ] || fail 'the copy differs from the original in its content, owners or modes'
    sync --file-system .
    touch /tmp/verified
}

"$@"
