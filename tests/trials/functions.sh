# The functions that all trials share. Virtual machines get a copy of this file.
# shellcheck shell=bash

# The pause between two attempts of `within` and `until_true`. A trial with emulated machines sets a longer one.
pause_seconds=0.1

say() { printf '%s\n' "$*"; }

# fail MESSAGE: ends the trial. A trial can define the function `on_failure`, which then runs after the message and prints its logs.
fail() {
    echo "$0: $*" >&2
    if declare -F on_failure >/dev/null; then on_failure >&2 || true; fi
    exit 1
}

# within SECONDS COMMAND...: repeats the command without its output. Returns whether the command has succeeded in that time.
within() {
    local end=$((SECONDS + $1))
    until "${@:2}" &>/dev/null; do
        [ "$SECONDS" -lt "$end" ] || return 1
        sleep "$pause_seconds"
    done
}

# until_true SECONDS WHAT COMMAND...: ends the trial unless the command succeeds in that time. Only the last attempt shows its output.
until_true() { within "$1" "${@:3}" || "${@:3}" >&2 || fail "$2: not within $1 s"; }

# expect TEXT COMMAND...: repeats the command until it prints the text.
expect() {
    local deadline=$((SECONDS + 300)) output
    until output=$("${@:2}" 2>&1 || true) && [[ $output == *"$1"* ]]; do
        [ "$SECONDS" -lt "$deadline" ] || fail "no '$1' from ${*:2}: $output"
        sleep 2
    done
}

# Sets COMPOSE to the command of Docker Compose, unless the environment has set it.
find_compose() {
    if [ -n "${COMPOSE:-}" ]; then return; fi
    if docker compose version &>/dev/null; then COMPOSE='docker compose'; else COMPOSE=docker-compose; fi
}

# remove_control_groups DATA_DIRECTORY...: killed nodes leave the empty control groups of their containers.
remove_control_groups() {
    local directory
    for directory in "$@"; do
        [ ! -s "$directory/owner" ] || find /sys/fs/cgroup -ignore_readdir_race -type d -name "*.$(<"$directory/owner")" -delete
    done
}
