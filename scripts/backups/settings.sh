# The parts of scripts/backups-trial in which backups meet other features.
# shellcheck shell=bash

as_member() { XDG_CONFIG_HOME=~/member bosun "$@" --context member; }

# A member with the role `edit`, in a namespace with a quota and the level `restricted`, which needs an agent with root.
# The repository is on the data's node.
try_team() {
    local level=restricted output
    [ "$(stat -c %u ~)" = 0 ] || level=privileged
    bosun cordon node-2
    start_writer files busybox sh 'umask 077; [ -e /data/private ] || echo first >/data/private; sleep 3600'
    bosun label namespace default "pod-security.kubernetes.io/enforce=$level"
    bosun apply -f - <<END
{apiVersion: v1, kind: ResourceQuota, metadata: {name: team}, spec: {hard: {limits.memory: 2Gi, requests.cpu: 1, requests.storage: 35Mi}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: near}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}}
END
    secret backups /repository 'BOSUN_REPOSITORY_CLAIM: near'
    bosun invite user member --role edit -n default --quiet | as_member login
    output=$(as_member volume backup data-files-0 --secret backups --schedule '* * * * *' 2>&1) || fail "$output"
    [[ $output == *'are both on node node-1'* ]] || fail "no warning: $output"
    bosun delete jobs --all
    expect Complete bosun get jobs
    for metric in kubelet_volume_stats_used_bytes bosun_persistentvolumeclaim_{info,last_backup_timestamp_seconds}; do
        expect "$metric{namespace=\"default\",persistentvolumeclaim=\"data-files-0\"" curl --silent http://127.0.0.1:7600/metrics
    done
    as_member volume backup data-files-0 --live --schedule @yearly
    bosun exec files-0 -- sh -c 'echo second >/data/private'
    as_member volume restore data-files-0
    expect first bosun exec files-0 -- cat /data/private
    bosun uncordon node-2
    if as_member volume move data-files-0 --to node-2; then fail 'the quota does not count the old data'; fi
    for node in node-2 node-1; do
        delete_old_data
        as_member volume move data-files-0 --to "$node"
        expect first bosun exec files-0 -- cat /data/private
    done
    secret backups /elsewhere
    bosun create job changed --from cronjob/data-files-0-backup
    expect 'is on no volume' bosun logs job/changed
}

# A repository behind SFTP. An interrupted backup must leave no lock in it.
try_sftp() {
    local key output
    bosun cordon node-2
    start_writer files restic/restic sh 'head -c 80000000 /dev/urandom >/data/large; sleep 3600'
    ssh-keygen -q -t ed25519 -N '' -f ~/key
    key=$(jq -Rs . ~/key)
    start_writer sftp rclone/rclone sh "cd /data; echo '$(<~/key)' >key; echo '$(<~/key.pub)' >allowed
        exec rclone serve sftp --addr :2022 --key key --authorized-keys allowed /data"
    bosun apply -f - <<<'{apiVersion: v1, kind: Service, metadata: {name: sftp}, spec: {selector: {app: sftp}, ports: [{port: 2022}]}}'
    secret backups sftp://trial@sftp:2022//repository \
        "key: $key, ssh_config: IdentityFile /etc/ssh/key, ssh_known_hosts: '[sftp]:2022 $(<~/key.pub)'"
    expect listening bosun logs sftp-0
    bosun volume backup data-files-0 --secret backups &
    expect locks/ bosun exec sftp-0 -- find /data/repository/locks -type f
    pkill -TERM --parent $!
    if wait $!; then fail 'an interrupted backup has succeeded'; fi
    output=$(bosun volume backup data-files-0 --timeout 2m 2>&1) || fail "$output"
    [[ $output == *'are both on node node-1'* ]] || fail "no warning: $output"
}
