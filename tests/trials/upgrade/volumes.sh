# shellcheck shell=bash
# shellcheck disable=SC2154 # tests/trials/upgrade/run sets the variables.
# The part of tests/trials/upgrade/run about claims. A bind mount stands in for NFS, so this shows the decisions and not what a kernel
# buffers: tests/trials/nfs/run does that.

# Needs a mount namespace of its own.
provide_export() {
    mount -t tmpfs tmpfs /run
    mkdir "$directory/export" "$directory/bin"
    cat >"$directory/bin/mount" <<END
#!/bin/sh
exec $(command -v mount) --bind "$directory/export" "\$6"
END
    chmod +x "$directory/bin/mount"
    PATH=$directory/bin:$PATH
}

# pod_with_volume NAME NODE SOURCE SCRIPT: prints a manifest.
pod_with_volume() {
    cat <<END
---
{apiVersion: v1, kind: Pod, metadata: {name: $1},
  spec: {nodeSelector: {kubernetes.io/hostname: "$2"}, restartPolicy: Never, terminationGracePeriodSeconds: 1, volumes: [{name: data, $3}],
    containers: [{name: main, image: busybox, command: [sh, -ec, '$4'], volumeMounts: [{name: data, mountPath: /mnt}]}]}}
END
}
# writer CLAIM NODE: prints a pod that appends the next number to a file, again and again.
writer() {
    # shellcheck disable=SC2016 # The pod's shell expands it.
    pod_with_volume "$1" "$2" "persistentVolumeClaim: {claimName: $1}" \
        'touch /mnt/log; n=`wc -l </mnt/log`; while n=$((n + 1)); do echo $n >>/mnt/log; sleep 0.2; done'
}
claim_spec='accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}'
field_is() { [ "$("$new" get "$1" -o "jsonpath={$2}")" = "$3" ]; }
has_phase() { field_is "pod/$1" .status.phase "$2"; }
is_held_by() { [ "$("$new" get pv/export -o 'jsonpath={.metadata.annotations.bosun\.dev/holders}' | jq --raw-output '.[].node')" = "$1" ]; }

start_writers() {
    local name
    "$old" create -f - >/dev/null <<END
{apiVersion: v1, kind: PersistentVolume, metadata: {name: export},
  spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Mi}, nfs: {server: 127.0.0.1, path: /}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: nfs}, spec: {$claim_spec, volumeName: export}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: local-m}, spec: {$claim_spec}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: local-n}, spec: {$claim_spec}}
$(writer nfs n && writer local-m m && writer local-n n)
END
    for name in nfs local-m local-n; do until_true 60 "writer $name runs" has_phase "$name" Running; done
}

declare -A lines
has_grown() { [ "$(wc -l <"$1")" -gt "${lines[$1]:-0}" ]; }
# Each file has grown since the last check, and has each number once.
check_writers() {
    local file
    for file in "$directory/export/log" "$directory"/{m,n}/persistent-volumes/*/files/log; do
        until_true 10 "$file grows" has_grown "$file"
        lines[$file]=$(awk '$0 != NR { exit 1 } END { print NR }' "$file") || fail "$file has lost a write"
    done
}

# move_nfs_writer NODE
move_nfs_writer() {
    "$old" delete pod nfs >/dev/null
    writer nfs "$1" | "$old" create -f - >/dev/null 2>"$directory/writer.log" || fail 'cannot create the next writer'
    until_true 30 "the export moves to node $1" has_phase nfs Running
    is_held_by "$1" || fail "node $1 is not the only holder of the export"
    field_is pod/nfs .status.onNodeLoss.action wait || fail 'a new writer on NFS would be replaced without a proof'
    check_writers
}
