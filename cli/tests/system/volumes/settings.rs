//! Backups meet other features: roles, quotas, Pod Security, metrics and SFTP.

use serde_json::json;

use super::cluster::{Cluster, User};
use super::repositories::{self, secret};
use super::writers;

const AS_MEMBER: &str = "XDG_CONFIG_HOME=/run/member bosun --context member";
const SHARED_NODE: &str = "are both on node node-1";

/// The member has the role `edit`. The repository is on the data's node.
pub(super) fn a_member_with_a_quota_backs_up_restores_and_moves(cluster: &Cluster) {
    let laptop = &cluster.laptop;
    let has_first_data = || cluster.until_it_says("exec files-0 -- cat /data/private", "first");
    cluster.bosun("cordon node-2");
    let script = "umask 077; [ -e /data/private ] || echo first >/data/private; sleep 3600";
    writers::start(cluster, "files", "busybox", "sh", script);
    // This level needs an agent with root.
    let level = if cluster.user == User::Root {
        "restricted"
    } else {
        "privileged"
    };
    cluster.bosun(&format!(
        "label namespace default pod-security.kubernetes.io/enforce={level}"
    ));
    cluster.apply(
        "{apiVersion: v1, kind: ResourceQuota, metadata: {name: team},
          spec: {hard: {limits.memory: 2Gi, requests.cpu: 1, requests.storage: 35Mi}}}\n---\n\
         {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: near},
          spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}}",
    );
    secret(cluster, "backups", "/repository", "BOSUN_REPOSITORY_CLAIM: near");
    cluster.bosun(&format!(
        "invite user member --role edit -n default --quiet | {AS_MEMBER} login"
    ));

    laptop.says(
        &format!("{AS_MEMBER} volume backup data-files-0 --secret backups --schedule '* * * * *'"),
        SHARED_NODE,
    );
    cluster.bosun("delete jobs --all");
    cluster.until_it_says("get jobs", "Complete");
    for metric in [
        "kubelet_volume_stats_used_bytes",
        "bosun_persistentvolumeclaim_info",
        "bosun_persistentvolumeclaim_last_backup_timestamp_seconds",
    ] {
        let series = format!(r#"{metric}{{namespace="default",persistentvolumeclaim="data-files-0""#);
        cluster
            .server()
            .until_it_says("curl --silent http://127.0.0.1:7600/metrics", &series);
    }
    laptop.run(&format!(
        "{AS_MEMBER} volume backup data-files-0 --live --schedule @yearly"
    ));
    cluster.bosun("exec files-0 -- sh -c 'echo second >/data/private'");
    laptop.run(&format!("{AS_MEMBER} volume restore data-files-0 --force"));
    has_first_data();

    cluster.bosun("uncordon node-2");
    // The quota counts the old data.
    laptop.refuses(
        &format!("{AS_MEMBER} volume move data-files-0 --to node-2"),
        "quota",
    );
    for node in ["node-2", "node-1"] {
        cluster.delete_old_data();
        laptop.run(&format!("{AS_MEMBER} volume move data-files-0 --to {node}"));
        has_first_data();
    }
    secret(cluster, "backups", "/elsewhere", "");
    cluster.bosun("create job changed --from cronjob/data-files-0-backup");
    cluster.until_it_says("logs job/changed", "is on no volume");
}

pub(super) fn an_interrupted_backup_leaves_no_lock_behind_sftp(cluster: &Cluster) {
    let laptop = &cluster.laptop;
    cluster.bosun("cordon node-2");
    let script = "head -c 80000000 /dev/urandom >/data/large; sleep 3600";
    writers::start(cluster, "files", "restic/restic", "sh", script);
    let key = laptop.run("ssh-keygen -q -t ed25519 -N '' -f /run/key; cat /run/key") + "\n";
    let public = laptop.run("cat /run/key.pub");
    let script = format!(
        "cd /data; echo '{key}' >key; echo '{public}' >allowed; exec rclone serve sftp --addr :2022 --key key --authorized-keys allowed /data"
    );
    writers::start(cluster, "sftp", "rclone/rclone", "sh", &script);
    cluster.apply("{apiVersion: v1, kind: Service, metadata: {name: sftp}, spec: {selector: {app: sftp}, ports: [{port: 2022}]}}");
    let ssh = format!(
        "key: {}, ssh_config: IdentityFile /etc/ssh/key, ssh_known_hosts: '[sftp]:2022 {public}'",
        json!(key)
    );
    secret(cluster, "backups", "sftp://test@sftp:2022//repository", &ssh);
    cluster.until_it_says("logs sftp-0", "listening");

    let backup =
        laptop.start("echo $$ >/run/backup.pid; exec bosun volume backup data-files-0 --secret backups");
    cluster.until_it_says("exec sftp-0 -- find /data/repository/locks -type f", "locks/");
    laptop.stop("backup", "TERM");
    backup.wait().expect_err("an interrupted backup fails");
    // A lock would hold this backup up for 30 minutes.
    laptop.says(
        "bosun volume backup data-files-0 --secret backups --timeout 2m",
        SHARED_NODE,
    );
}

#[test]
fn options_are_kept_and_the_commands_follow_the_claims_pod() {
    let cluster = &Cluster::start(User::Root);
    let laptop = &cluster.laptop;
    repositories::start_rest_server(cluster);
    let claim = |name: &str| {
        format!(
            "{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: {name}}},
              spec: {{accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 1Mi}}}}}}}}\n---\n"
        )
    };
    cluster.apply(&format!(
        "{}{}{{apiVersion: apps/v1, kind: StatefulSet, metadata: {{name: db}}, spec: {{selector: {{matchLabels: {{app: db}}}}, template: {{
          metadata: {{labels: {{app: db}}}}, spec: {{runtimeClassName: bosun-image, terminationGracePeriodSeconds: 1,
          securityContext: {{runAsUser: 999, runAsGroup: 1234}},
          containers: [{{name: c, image: busybox, command: [sleep, \"3600\"], volumeMounts: [{{name: a, mountPath: /data}}, {{name: b, mountPath: /log}}]}}],
          volumes: [{{name: a, persistentVolumeClaim: {{claimName: data}}}}, {{name: b, persistentVolumeClaim: {{claimName: log}}}}]}}}}}}}}",
        claim("data"),
        claim("log")
    ));
    laptop.until("bosun exec db-0 -- sh -c 'date >/data/file'");
    let output = laptop.says(
        "bosun volume backup data --secret backups --freeze 77s",
        "also write to pvc/log",
    );
    assert!(!output.contains("both on node"), "{output}");
    cluster.bosun(
        "patch node node-1 -p '{\"spec\": {\"taints\": [{\"key\": \"db\", \"effect\": \"NoSchedule\"}]}}'",
    );
    cluster.bosun("volume backup data --keep last=1 --timeout 2m");
    cluster.bosun("patch node node-1 -p '{\"spec\": {\"taints\": null}}'");
    laptop.says("bosun get cronjob data-backup -o json | grep freeze", "77");
    cluster.bosun("volume backup data --live --schedule @yearly");
    laptop.says("bosun describe pvc data", "Next backups: live");
    let volume = || cluster.bosun("get pvc data -o jsonpath={.spec.volumeName}");
    let earlier = volume();
    let output = laptop.says("bosun volume restore data --user 999 --force", "on node node-1");
    assert!(output.contains("bosun delete pvc data.old-"), "{output}");
    assert!(!output.contains("cannot start"), "{output}");
    assert_ne!(volume(), earlier);
    cluster.until_it_says("exec db-0 -- stat -c %u:%g /data/file", "999:1234");
    laptop.until("! bosun get pods -o name | grep -v 'db-0\\|repository-0\\|data-backup'");
}
