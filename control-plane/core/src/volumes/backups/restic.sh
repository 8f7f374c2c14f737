# The beginning of each script that runs in restic's image.
# shellcheck shell=sh
set -eu

fail() {
    echo "$1" >&2
    exit 1
}

# For jq: the value of a snapshot's tag, and the metadata of its claim. origin.rs writes both.
# shellcheck disable=SC2016,SC2034 # The variable is jq's, and the scripts that follow use this.
origin='def tag($name): [.tags[] | select(startswith($name)) | ltrimstr($name)][0];
    def claim: tag("claim=") // "e30" | gsub("-"; "+") | gsub("_"; "/") | @base64d | fromjson | .metadata;'

# Process 1 must pass SIGTERM on, or restic would be killed later, and leave its lock.
trap 'kill "${!:-}" && wait; exit 143' TERM INT
interruptible() {
    "$@" &
    wait $!
}

# Runs restic as soon as it gets its lock (exit code 11 until then). The lock of a killed pod is stale after 30 minutes.
with_lock() {
    while true; do
        interruptible restic --retry-lock 1m "$@" && return
        code=$?
        [ "$code" = 11 ] || return "$code"
        echo "If the pod with this lock has lost its machine, you need not wait: bosun volume restic CLAIM -- unlock --remove-all" >&2
        interruptible restic unlock || return
    done
}

open_repository() {
    # The Secret may have changed since the command checked it.
    folder=${RESTIC_REPOSITORY#local:}
    case ${folder%%/*} in
    *:*) ;;
    *) [ "$folder" = "${BOSUN_MOUNTED_FOLDER:-}" ] || fail "The repository $folder is on no volume. Run 'bosun volume backup' again." ;;
    esac
    # `init` also creates a missing bucket, and refuses a repository that exists. Without `timeout`, restic would try for 15 minutes.
    if [ -n "${BOSUN_CREATE_REPOSITORY:-}" ]; then
        interruptible timeout 60 restic init 2>/tmp/refusal || grep -q already /tmp/refusal || cat /tmp/refusal >&2
    fi
    code=0
    interruptible timeout 60 restic cat config --no-lock >/dev/null || code=$?
    case $code in
    0) ;;
    10) fail "There is no repository. Check RESTIC_REPOSITORY in the Secret, or create one with 'bosun volume backup --secret'." ;;
    12) fail 'RESTIC_PASSWORD in the Secret does not open the repository.' ;;
    *) fail 'Cannot open the repository. Check that its server runs, and the address and the keys in the Secret.' ;;
    esac
}
