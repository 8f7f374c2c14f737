#!/bin/sh
# Runs in the pod that fills claims. $1 is the step, $2 the root of a claim, and $3 the path in it. Files get to their place only after
# the client has seen the whole archive arrive, and an interrupted move goes on at the next attempt.
set -eu
target=$2/$3
staging=$2/.bosun-fill-$(printf %s "$3" | cksum | cut -d ' ' -f 1)

has_data() {
    for entry in "$target"/* "$target"/.[!.]* "$target"/..?*; do
        case ${entry##*/} in
        lost+found | .bosun-fill-*) ;;
        *) if [ -e "$entry" ] || [ -L "$entry" ]; then return 0; fi ;;
        esac
    done
    [ -f "$target" ]
}

case $1 in
look)
    if [ -e "$staging/whole" ]; then
        echo received
    else
        rm -rf "$staging"
        if has_data; then echo used; else echo empty; fi
    fi
    ;;
unpack)
    mkdir -p "$staging/content"
    tar -xpf - --numeric-owner -C "$staging/content"
    ;;
finish)
    sync
    touch "$staging/whole"
    source=$staging/content/$(ls -A "$staging/content")
    if [ -f "$source" ]; then
        mkdir -p "${target%/*}"
        mv "$source" "$target"
    elif [ "$source" != "$staging/content/" ]; then
        mkdir -p "$target"
        chown "$(stat -c %u:%g "$source")" "$target"
        chmod "$(stat -c %a "$source")" "$target"
        for entry in "$source"/* "$source"/.[!.]* "$source"/..?*; do
            if [ -e "$entry" ] || [ -L "$entry" ]; then mv -n "$entry" "$target"; fi
        done
    fi
    rm -rf "$staging"
    sync
    ;;
esac
