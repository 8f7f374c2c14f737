#!/bin/sh
# Runs in the container. Unpacks the archive of pack.rs in a private folder, and moves it to the path $1 by the rules of `cp -r`.
# Neither tar nor the cp of BusyBox can do that: they replace an existing file, with its mode, owner and links. $2 is a unique name.
# Unless $3 is `true`, it copies nothing if that would replace a file.
set -eu
status=0

# Like cp, go on with the other files.
fail() {
    printf '%s\n' "$1" >&2
    status=1
}

exists() { [ -e "$1" ] || [ -L "$1" ]; }

is_real_folder() { [ -d "$1" ] && [ ! -L "$1" ]; }

create() {
    if [ -g "${2%/*}/" ] && { [ ! -g "$staging" ] || [ "$(stat -c %g "$1")" != "$(stat -c %g "${2%/*}/")" ]; }; then
        # Only a file that is created in such a folder gets the folder's group.
        cp -RP "$1" "$2"
    elif is_real_folder "$1" && [ ! -w "$1" ]; then
        # A read-only folder cannot be moved.
        chmod u+w "$1"
        mv "$1" "$2"
        chmod u-w "$2"
    else
        mv "$1" "$2"
    fi
}

merge() {
    if ! exists "$2"; then
        create "$1" "$2"
    elif is_real_folder "$1" && [ ! -d "$2" ]; then
        fail "cannot overwrite $2 with a folder"
    elif is_real_folder "$1"; then
        [ -w "$1" ] || chmod u+w "$1"
        for entry in "$1"/* "$1"/.[!.]* "$1"/..?*; do
            if exists "$entry"; then merge "$entry" "$2/${entry##*/}"; fi
        done
    elif is_real_folder "$2"; then
        fail "cannot overwrite the folder $2 with a file"
    elif [ -L "$1" ] || [ -p "$1" ]; then
        rm -f "$2"
        create "$1" "$2"
    elif [ ! -e "$2" ]; then
        fail "cannot write through the dangling link $2"
    elif cat <"$1" >"$2"; then
        # Only the owner may set the time.
        touch -r "$1" "$2" 2>/dev/null || :
    else
        fail "cannot write $2"
    fi
}

refuse_to_replace() {
    if is_real_folder "$1" && [ -d "$2" ]; then
        for entry in "$1"/* "$1"/.[!.]* "$1"/..?*; do
            if exists "$entry"; then refuse_to_replace "$entry" "$2/${entry##*/}"; fi
        done
    elif exists "$2"; then
        fail "${2#*/./} exists, so nothing was copied; stop what uses it, and add --force to overwrite it"
        exit 1
    fi
}

folder=$1
[ -d "$folder" ] || folder=${1%/*}
mkdir -p "$folder/"
# A file may be writable although its folder is not.
if [ -e "$1" ] && [ ! -w "$folder/" ]; then folder=/tmp; fi
staging=$folder/$2
(umask 077 && mkdir "$staging")
trap 'rm -rf "$staging" 2>/dev/null || { chmod -R u+w "$staging"; rm -rf "$staging"; }' EXIT
trap 'exit 1' HUP INT PIPE TERM
(cd -P "$staging" && tar -xof - --no-same-permissions)
[ "$3" = true ] || refuse_to_replace "$staging/content" "$1"
if [ -e "$staging/complete" ]; then merge "$staging/content" "$1"; else fail "the archive is incomplete"; fi
exit "$status"
