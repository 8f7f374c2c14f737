# Functions for the trials that run nodes in Linux namespaces.
# shellcheck shell=bash

# expect TEXT COMMAND...: repeats the command until it prints the text.
expect() {
    local deadline=$((SECONDS + 300)) output
    until output=$("${@:2}" 2>&1 || true) && [[ $output == *"$1"* ]]; do
        [ "$SECONDS" -lt "$deadline" ] || { echo "$0: no '$1' from ${*:2}: $output" >&2 && exit 1; }
        sleep 2
    done
}

# remove_control_groups DATA_DIRECTORY...: killed nodes leave the empty control groups of their containers.
remove_control_groups() {
    local directory
    for directory in "$@"; do
        [ ! -s "$directory/owner" ] || find /sys/fs/cgroup -ignore_readdir_race -type d -name "*.$(<"$directory/owner")" -delete
    done
}
