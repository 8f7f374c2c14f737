//! Repositories for restic. The Secret `backups` names the one that a test has started.

use super::cluster::Cluster;

/// Writes a Secret for a repository. `more` are further keys, in YAML's flow style.
pub(super) fn secret(cluster: &Cluster, name: &str, repository: &str, more: &str) {
    cluster.apply(&format!(
        "{{apiVersion: v1, kind: Secret, metadata: {{name: {name}}}, \
          stringData: {{RESTIC_REPOSITORY: '{repository}', RESTIC_PASSWORD: right, {more}}}}}"
    ));
}

/// Starts SeaweedFS outside the cluster.
pub(super) fn start_s3(cluster: &Cluster) {
    let hub = &cluster.hub;
    let address = hub.address();
    assert!(
        hub.try_run("command -v weed").is_ok(),
        "this test needs SeaweedFS: put `weed` on the PATH"
    );
    hub.spawn(
        "s3",
        &format!(
            "env AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=secret \
             weed server -s3 -dir /var/lib -ip {address} -master.volumeSizeLimitMB 256 -volume.max 50"
        ),
    );
    hub.until_it_says(
        &format!("curl --silent http://{address}:8333/backups"),
        "AccessDenied",
    );
    name_s3(cluster);
}

/// Writes the Secret of [`start_s3`].
pub(super) fn name_s3(cluster: &Cluster) {
    let repository = format!("s3:http://{}:8333/backups", cluster.hub.address());
    secret(
        cluster,
        "backups",
        &repository,
        "AWS_ACCESS_KEY_ID: test, AWS_SECRET_ACCESS_KEY: secret",
    );
}

/// Puts the manual's repository on a claim of node-2, and all later claims on node-1.
pub(super) fn start_rest_server(cluster: &Cluster) {
    let login = "RESTIC_REST_USERNAME: test, RESTIC_REST_PASSWORD: secret";
    secret(cluster, "backups", "rest:http://repository:8000/", login);
    cluster.bosun("cordon node-1");
    cluster.apply_example("repository.yaml");
    cluster.bosun("rollout status statefulset/repository --timeout 3m");
    cluster.bosun("uncordon node-1");
    cluster.bosun("cordon node-2");
}

/// How many complete snapshots `bosun volume snapshots` lists.
pub(super) fn snapshot_count(cluster: &Cluster, arguments: &str) -> usize {
    let list = cluster.bosun(&format!("volume snapshots {arguments}"));
    list.matches("default/").count()
}
