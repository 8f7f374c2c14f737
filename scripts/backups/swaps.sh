# shellcheck shell=bash
# The parts of scripts/backups-trial that interrupt `bosun volume restore` and `move`, and take machines away.
# shellcheck disable=SC2154,SC2016 # The variables are those of scripts/backups-trial, or of a shell in a pod.

claim='data-files-0'

in_files() { bosun exec files-0 -- bash -ec "cd /data; $1"; }
claim_field() { bosun get pvc "$claim" -o json | jq -r "$1"; }
files_node() { bosun get pod files-0 -o json | jq -r .spec.nodeName; }
other_node() { if [ "$(files_node)" = node-1 ]; then echo node-2; else echo node-1; fi; }

# The pod writes once more while it stops, which a move must not lose.
start_files() {
    start_writer files debian bash 'trap "echo stop >>/data/runs; exit" TERM; echo start >>/data/runs; sleep 3600 & wait'
}

write_files() {
    in_files 'mkdir -m 2750 folder; head -c 8M /dev/urandom >folder/large; ln folder/large link; ln -s /nowhere symlink; mkfifo pipe
        truncate -s 100M holes; echo end >>holes; chmod 4600 holes; date >"-odd\\n
        name"; mkdir closed; touch closed/file; chmod 500 closed'
}

fingerprint() {
    expect running in_files 'echo running' >/dev/null
    in_files 'find . -mindepth 1 ! -name runs -printf "%p %y %m %U:%G %n %l %Ts\n" -type f -exec cksum {} + | sort
        [ "$(du -k holes | cut -f 1)" -lt 10000 ] || echo "the holes are filled"'
}

# check_files FINGERPRINT
check_files() {
    diff <(echo "$1") <(fingerprint) || fail 'the claim has other files than it should'
    expect 'not found' bosun get pvc "$claim.incoming"
}

has_reached() {
    case $1 in
    claim) bosun get pvc "$claim.incoming" ;;
    reader) bosun get pod "$claim.outgoing" ;;
    Running | Completed) bosun get pod "$claim.incoming" | grep -E "$1|Completed" ;;
    StoppingPods) claim_field .status | grep Maintenance ;;
    *) grep "$1" ~/output ;;
    esac &>/dev/null
}

# start_until STEP ARGUMENT...: starts `bosun volume` as $command, and returns when it has reached the step or has ended.
start_until() {
    : >~/output
    "${as_user[@]}" ~/bosun volume "${@:2}" &>~/output &
    command=$!
    until has_reached "$1" || ! kill -0 "$command" 2>/dev/null; do sleep 0.1; done
}

# interrupt STEP repeat|abort NEW_FINGERPRINT ARGUMENT...
interrupt() {
    local old volume
    echo "--- $4 is killed at $1, then $2"
    old=$(fingerprint)
    volume=$(claim_field .spec.volumeName)
    start_until "$1" "${@:4}"
    kill -KILL "$command" || wait "$command" || fail "the command has failed by itself: $(<~/output)"
    if [ "$2" = abort ] && bosun volume "${@:4}" --abort; then
        [ "$(claim_field .spec.volumeName)" = "$volume" ] || fail 'the claim has another volume after --abort'
        # An evicted pod may still be stopping.
        expect null sh -c '"$@" get pod files-0 -o json | jq .metadata.deletionTimestamp' sh "${as_user[@]}" ~/bosun
        check_files "$old"
    else
        [ "$2" = abort ] || bosun volume "${@:4}"
        expect .old- bosun get pv "$volume"
        check_files "$3"
    fi
}

# destroy NODE: also stops `bosun up`, which would start the machine again.
destroy() {
    local machine
    machine=$(awk "/# $1/ { print \$3 }" "$logs/up.log")
    kill -STOP "$(awk '/^PPid/ { print $2 }' "/proc/$machine/status")"
    kill -KILL "$machine"
}

try_moves() {
    local files volume
    start_files
    write_files
    files=$(fingerprint)
    volume=$(claim_field .spec.volumeName)
    bosun cordon "$(files_node)"
    bosun volume move "$claim" --to "$(other_node)"
    check_files "$files"
    [ "$(in_files 'xargs <runs')" = 'start stop start' ] || fail 'the last write is lost'
    bosun uncordon "$(other_node)"
    delete_old_data
    expect 'not found' bosun get pv "$volume"
    [ -z "$(find ~/cluster -name "$volume")" ] || fail 'the old data was not deleted'
    for step in claim Running StoppingPods reader copying verifying Completed; do
        for next in repeat abort; do interrupt "$step" "$next" "$files" move "$claim" --to "$(other_node)"; done
    done
    delete_old_data
    expect '<1>' sh -c 'echo "<$(ls -d ~/cluster/machines/*/data/persistent-volumes/* | wc -l)>"'

    echo '--- the new node dies during the copy'
    local target
    target=$(other_node)
    start_until copying move "$claim" --to "$target"
    destroy "$target"
    ! wait "$command" || fail 'the move has succeeded without its node'
    grep 'is unchanged' ~/output || fail "the move was not undone: $(<~/output)"
    check_files "$files"
}

# Kills the server, and keeps it away until all leases have expired.
outage() {
    local server starter
    server=$(pgrep --newest --full "server .*$HOME/cluster/machines/server-1")
    starter=$(pgrep --full 'bosun up')
    kill -STOP "$starter"
    kill -KILL "$server"
    sleep 15
    kill -CONT "$starter"
}

# Neither command may leave the claim's pod waiting.
try_outage() {
    local files
    start_repository
    start_files
    write_files
    files=$(fingerprint)
    bosun volume backup "$claim" --secret backups
    in_files 'date >newer'
    start_until Running restore "$claim"
    outage
    wait "$command" || fail "the restore has failed: $(<~/output)"
    check_files "$files"
    bosun uncordon node-2
    start_until copying move "$claim" --to node-2
    outage
    wait "$command" || grep 'is unchanged' ~/output || fail "the move was not undone: $(<~/output)"
    check_files "$files"
}

try_restores() {
    local files
    start_s3
    start_files
    write_files
    files=$(fingerprint)
    bosun volume backup "$claim" --secret backups
    for step in claim Running Completed StoppingPods; do
        for next in repeat abort; do
            in_files 'date >newer; date >>link; rm -f symlink'
            interrupt "$step" "$next" "$files" restore "$claim"
        done
    done

    echo '--- the node is gone'
    local node
    node=$(files_node)
    destroy "$node"
    expect "$node declared off" bosun declare-off "$node"
    bosun volume restore "$claim"
    check_files "$files"

    echo '--- a new cluster has only the Secret'
    bosun get secret backups -o json | jq '.metadata = {name: "backups"}' >~/secret.json
    bosun up --listen 127.0.0.1:7800 --data-dir ~/new --registry-mirror http://127.0.0.1:5000 &>"$logs/new.log" &
    expect 'For kubectl' cat "$logs/new.log"
    export BOSUN_SERVER=127.0.0.1:7800
    bosun apply -f - <~/secret.json
    bosun volume restore "$claim" --secret backups
    start_files
    check_files "$files"
}
