//! The cluster's own backups go to S3, and a rehearsal restores a claim from one of them without changing the original's repository.

use super::cluster::{Cluster, User};
use super::{repositories, writers};

#[test]
fn a_rehearsal_from_a_daily_backup_only_reads_the_repository() {
    let cluster = &Cluster::start(User::Root);
    let laptop = &cluster.laptop;
    repositories::start_s3(cluster);
    writers::start(
        cluster,
        "a",
        "busybox",
        "sh",
        "[ -e /data/file ] || date +%s%N >/data/file; sleep 3600",
    );
    let content = cluster.laptop.until("bosun exec a-0 -- cat /data/file");
    cluster.bosun("volume backup data-a-0 --secret backups --schedule '@yearly'");

    let endpoint = format!("http://{}:8333", cluster.hub.address());
    let daily = |secret: &str| {
        format!(
            "AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY={secret} AWS_ENDPOINT_URL={endpoint} AWS_ALLOW_HTTP=true \
             bosun backup --daily --to s3://backups/cluster --key /run/backup.key"
        )
    };
    laptop.refuses(&daily("wrong"), "the upload to s3://backups/cluster has failed");
    laptop.refuses("bosun status", "BackupOverdue");
    laptop.says(&daily("secret"), "copies them to s3://backups/cluster");
    let files = format!(
        "curl -fsS -H 'Accept: application/json' http://{}:8888/buckets/backups",
        cluster.hub.address()
    );
    let name = laptop.run(&format!(
        "{files}/cluster/ | jq -r '.Entries[].FullPath' | xargs -n 1 basename"
    ));
    assert!(
        name.ends_with("_server-1.backup") && name.lines().count() == 1,
        "{name}"
    );
    laptop.run(&format!("{files}/cluster/{name} >/run/backup"));

    laptop.spawn(
        "server",
        "bosun server --data-dir /var/lib/copy --restore /run/backup --rehearsal default",
    );
    laptop.until_it_says("cat /run/server.log", "listening on");
    let mirror = &cluster.mirror;
    laptop.spawn(
        "agent",
        &format!(
            "bosun agent --data-dir /var/lib/node --node-name copy --runtime mixed --registry-mirror {mirror}"
        ),
    );
    laptop.until("bosun wait --for condition=Ready node/copy");
    laptop.refuses("bosun volume backup data-a-0", "rehearsal");
    laptop.says(
        "bosun volume restore data-a-0 --force",
        "Cannot lock the repository",
    );
    assert_eq!(laptop.until("bosun exec a-0 -- cat /data/file"), content);
    // The exit code depends on whether pods of other namespaces are waiting.
    laptop.says("bosun status || true", "this cluster is a rehearsal");
    let original = cluster.server().says("bosun status", "Nothing needs attention");
    assert!(!original.contains("rehearsal"), "{original}");
}
