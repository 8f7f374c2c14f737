//! A tired operator makes each ordinary mistake with a running database, and follows the messages. Every acknowledged transaction comes
//! back. `.ci/run` selects these slow tests by the name of this module.

use super::cluster::{Cluster, User};
use super::database::{self, CLAIM, checked_transactions};
use super::repositories::{self, secret};
use super::writers;

/// A script that gives each empty volume a file with other content.
const WRITES_ONCE: &str = "[ -e /data/file ] || date +%N >/data/file; sleep 3600";

/// The database, and how many transactions it has acknowledged.
struct Shop<'a> {
    cluster: &'a Cluster,
    acknowledged: u32,
}

impl<'a> Shop<'a> {
    fn open(cluster: &'a Cluster) -> Self {
        cluster.bosun("create namespace shop");
        cluster.bosun("config set-context --current --namespace shop");
        database::start(cluster);
        let mut shop = Shop {
            cluster,
            acknowledged: 0,
        };
        shop.check_and_sell();
        shop
    }

    /// Checks that no transaction is missing, and adds some.
    #[track_caller]
    fn check_and_sell(&mut self) {
        assert_eq!(checked_transactions(self.cluster), self.acknowledged);
        self.cluster.bosun("exec postgres-0 -- pgbench -n -t 10");
        self.acknowledged += 10;
    }

    /// Runs a command, and then the one in its output that begins with `advice`.
    #[track_caller]
    fn follow(&self, arguments: &str, advice: &str) {
        let output = self.cluster.bosun(arguments);
        let start = output
            .find(advice)
            .unwrap_or_else(|| panic!("no advice in {output}"));
        self.cluster
            .laptop
            .run(output[start..].split(['`', '\n']).next().unwrap());
    }

    fn snapshots(&self) -> usize {
        self.cluster
            .bosun(&format!("volume snapshots {CLAIM} --secret backups"))
            .matches("shop/")
            .count()
    }

    fn apply(&self) {
        self.cluster.apply(
            "{apiVersion: v1, kind: Secret, metadata: {name: postgres}, stringData: {password: test}}",
        );
        self.cluster.apply_example("database.yaml");
    }
}

#[test]
fn no_ordinary_mistake_costs_an_acknowledged_transaction() {
    const UNDELETE: &str = "bosun volume undelete";
    let cluster = &Cluster::start(User::Root);
    let laptop = &cluster.laptop;
    let mut shop = Shop::open(cluster);

    println!("never backed up");
    cluster.until_it_says("status", &format!("no backup of shop/{CLAIM}"));
    cluster.bosun(&format!(
        "volume backup {CLAIM} --secret backups --keep last=1 --schedule @yearly"
    ));
    cluster.until_it_says("status", "1 of 1 claims backed up");
    shop.check_and_sell();

    println!("the wrong folder, with --prune --all");
    laptop.says(
        "echo '{apiVersion: v1, kind: ConfigMap, metadata: {name: other}}' | bosun apply --prune --all -f -",
        "secret/backups is not pruned",
    );
    shop.apply();
    shop.check_and_sell();

    println!("the wrong cluster");
    laptop.refuses(&format!("bosun volume restore {CLAIM}"), "--force");
    cluster.bosun(&format!("volume restore {CLAIM} --force --dry-run"));
    shop.check_and_sell();
    shop.follow(
        &format!("volume restore {CLAIM} --force 2>&1"),
        "bosun volume adopt",
    );
    shop.check_and_sell();

    println!("delete pvc, noticed in time");
    cluster.bosun(&format!("delete pvc {CLAIM} --wait=false"));
    shop.follow("status || true", UNDELETE);
    cluster.bosun("delete pod postgres-0");
    shop.check_and_sell();

    println!("delete pvc, noticed after the backups of an empty database");
    cluster.bosun(&format!("delete pvc {CLAIM} --wait=false"));
    cluster.bosun("delete pod postgres-0");
    cluster.until_it_says(&database::psql("SELECT 'is' || ' empty'"), "is empty");
    let before = shop.snapshots();
    for _ in 0..2 {
        cluster.bosun(&format!("volume backup {CLAIM}"));
    }
    assert_eq!(shop.snapshots(), before + 1);
    cluster.bosun(&format!("volume undelete {CLAIM}"));
    shop.check_and_sell();

    println!("delete -f, with the claim in the file");
    let claim = format!("{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: {CLAIM}}}}}");
    let manifest = include_str!("../../../../examples/postgresql/database.yaml");
    shop.follow(
        &format!("delete -f - 2>&1 <<'END'\n{manifest}---\n{claim}\nEND"),
        UNDELETE,
    );
    shop.apply();
    shop.check_and_sell();

    println!("delete namespace, first on a terminal");
    laptop.says(
        "echo no | script --quiet --command 'bosun delete namespace shop' /dev/null || true",
        "nothing was deleted",
    );
    laptop.says(
        "bosun delete namespace shop",
        "bosun volume undelete CLAIM -n shop",
    );
    cluster.bosun(&format!("volume undelete {CLAIM}"));
    shop.apply();
    shop.check_and_sell();
    assert!(shop.snapshots() > 0);
}

#[test]
fn first_backups_of_several_namespaces_leave_one_key_and_a_cordon_stops_none() {
    let cluster = &Cluster::start(User::Root);
    repositories::start_s3(cluster);
    let repository = format!("s3:http://{}:8333/shared", cluster.hub.address());
    for namespace in ["a", "b", "c"] {
        cluster.bosun(&format!("create namespace {namespace}"));
        cluster.bosun(&format!("config set-context --current --namespace {namespace}"));
        secret(
            cluster,
            "backups",
            &repository,
            "AWS_ACCESS_KEY_ID: test, AWS_SECRET_ACCESS_KEY: secret",
        );
        writers::start(cluster, "files", "busybox", "sh", "date >/data/file; sleep 3600");
    }
    cluster.laptop.run(
        "for namespace in a b c; do bosun volume backup data-files-0 --secret backups -n $namespace & started=\"${started:-} $!\"; done
         for backup in $started; do wait $backup || exit; done",
    );
    let keys = cluster.bosun("volume restic data-files-0 -- list keys --no-lock");
    assert_eq!(keys.lines().filter(|line| line.len() == 64).count(), 1, "{keys}");
    cluster.bosun("cordon node-1");
    cluster.bosun("cordon node-2");
    cluster.bosun("volume backup data-files-0");
}

#[test]
fn a_restored_claim_waits_if_only_a_snapshot_has_its_later_data() {
    let cluster = &Cluster::start(User::Root);
    repositories::start_s3(cluster);
    let start = || {
        writers::start(cluster, "a", "busybox", "sh", WRITES_ONCE);
        cluster.bosun("volume backup data-a-0 --secret backups");
    };
    start();
    cluster.back_up();
    cluster.bosun("delete statefulset/a pvc/data-a-0");
    start();
    let later = cluster.bosun("exec a-0 -- cat /data/file");
    let volume = cluster.bosun("get pvc data-a-0 -o jsonpath={.spec.volumeName}");
    cluster.bosun("delete statefulset/a pvc/data-a-0");
    cluster.bosun(&format!("volume erase data-a-0 --volume {volume}"));
    cluster.restore();
    cluster.until_it_says("describe pvc data-a-0", "--snapshot ");

    // The snapshots of 0.6.0 lack this tag.
    let listed = cluster.bosun("volume restic data-a-0 -- snapshots --json");
    for tag in listed.split('"').filter(|word| word.starts_with("generation=")) {
        cluster.bosun(&format!("volume restic data-a-0 -- tag --remove {tag}"));
    }
    cluster.restore();
    let said = cluster.until_it_says("describe pvc data-a-0", "--snapshot ");
    let advice = said.split('`').find(|part| part.contains("--snapshot "));
    cluster.laptop.run(advice.unwrap());
    cluster.until_it_says("exec a-0 -- cat /data/file", later.trim());
}

#[test]
fn a_waiting_pod_gets_the_directory_of_a_claim_that_the_backup_lacks() {
    let cluster = &Cluster::start(User::Root);
    cluster.back_up();
    writers::start(cluster, "a", "busybox", "sh", WRITES_ONCE);
    let written = cluster.laptop.until("bosun exec a-0 -- cat /data/file");
    cluster.restore();
    writers::apply(cluster, "a", "busybox", "sh", WRITES_ONCE);
    let said = cluster.until_it_says("status", "--directory ");
    let advice = said.split('`').find(|part| part.contains("--directory "));
    cluster.laptop.run(advice.unwrap());
    cluster.until_it_says("exec a-0 -- cat /data/file", written.trim());
}
