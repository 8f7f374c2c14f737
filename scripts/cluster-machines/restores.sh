# The parts of scripts/cluster-trial that follow "Restore a backup" in docs/operate/operations.md.
# shellcheck shell=bash disable=SC2016,SC2154 # The shell of a machine expands these commands, and the trial sets `logs` and `keyring`.

# manual_command BEGINNING MACHINE: the command of that section, with the machine's name and address.
manual_command() {
    sed -n '/^## Restore a backup/,/^### /s/^ *//p' docs/operate/operations.md | grep "^$1" |
        sed "s/--name a /--name $2 /; s/10\.0\.0\.1/$(address "$2")/" || fail "the manual has no command '$1'"
}

# follow_manual MACHINE BEGINNING...
follow_manual() {
    local beginning
    for beginning in "${@:2}"; do manual_command "$beginning" "$1" | on "$1" 'sudo sh -e'; done
}

create_config_map() { on third 'sudo bosun create -f -' <<<"{apiVersion: v1, kind: ConfigMap, metadata: {name: $1}}"; }

# back_up_for MACHINE: the backup has the ConfigMap `before`, and lacks `after`.
back_up_for() {
    on third 'sudo bosun backup FILE --key KEYFILE' </dev/null
    create_config_map after
    on third "sudo tar --create FILE KEYFILE | ssh $1 tar --extract" </dev/null
}

# restore_on MACHINE: the service must take over from a server that the user has interrupted.
restore_on() {
    on "$1" "sudo bash -c '$(manual_command 'bosun server --restore' "$1") &>restore.log & echo \$! >restore.pid'" </dev/null
    expect 'listening on' on "$1" 'cat restore.log'
    on "$1" 'sudo kill -INT "$(<restore.pid)" && tail --pid "$(<restore.pid)" -f /dev/null' </dev/null
}

# join_command SERVER MACHINE
join_command() { echo "$keyring | ssh $2 sudo bosun cluster join --control-plane $(address "$1"):7600"; }

# check_restored SERVER
check_restored() {
    says "$1" configmap/before 'sudo bosun get configmap before -o name'
    refuses "$1" 'not found' 'sudo bosun get configmap after'
    expect 'condition met' on "$1" 'sudo bosun wait --for condition=Ready nodes --all'
    expect nginx visit first
    answers_steadily first second third fourth
}

try_restore_on_new_machine() {
    step 'a backup is restored on a new machine'
    create_config_map before
    destroy_machine first
    create_machine first
    on first 'curl -fsSL $RELEASE/install.sh | sudo sh' >/dev/null
    back_up_for first
    follow_manual second 'systemctl disable'
    follow_manual third 'systemctl disable' mv
    restore_on first
    refuses first 'If you have restored a backup' 'sudo bosun cluster init'
    follow_manual first echo 'systemctl enable'
    refuses first 'bosun delete node first' 'sudo bosun cluster init'
    expect deleted on first 'sudo bosun delete node first'
    says first 'it has one server' "sudo sh -c '$(manual_command 'bosun cluster join' first)'"
    refuses first 'move /var/lib/private/bosun/server away' "$(join_command first second)"
    follow_manual second mv
    says first 'both of its two servers' "$(join_command first second)"
    says first 'survives the loss' "$(join_command first third)"
    check_restored first
}

try_restore_on_old_machine() {
    local machine
    step 'a backup is restored on a machine that had joined'
    back_up_for second
    for machine in first second third; do follow_manual "$machine" 'systemctl disable' mv; done
    restore_on second
    follow_manual second 'systemctl enable'
    expect leader on second 'sudo bosun servers'
    follow_manual second 'bosun cluster join'
    says second 'is Ready' "$(join_command second first)"
    says second 'survives the loss' "$(join_command second third)"
    check_restored second
}
