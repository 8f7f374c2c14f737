//! The built-in runtime for `containers`: short pods, and pulls beside containerd's. The registry is on loopback.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use bosun_images_testing::{Layer, Registry, TestImage, digest};
use bosun_proto::core_v1::PodSpec;

use crate::cluster::Cluster;
use crate::latency::true_spec;
use crate::process::succeed;
use crate::throughput::run_job;

/// How often memory is read during a pull.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// The delay of each request to a distant registry.
const LATENCY: Duration = Duration::from_millis(100);
/// How many layers the image from a distant registry has on top of busybox.
const LAYERS: usize = 12;
const LAYER_MEGABYTES: u64 = 6;
/// The zeros that end a tar archive.
const TAR_END_BYTES: usize = 1024;

/// Writes a tar archive of `$1` bytes of this machine's files, for a realistic mix of sizes and contents.
const PACK_FILES: &str = r#"
cd / && find usr -xdev -type f -printf '%s %p\n' |
    awk -v left="$1" '$1 <= left && left > 4096 { left -= $1 + 768; sub(/^[0-9]+ /, ""); print }' |
    tar --create --verbatim-files-from --files-from - --transform 's,^,data/,'
"#;

/// A cluster with the built-in runtime, and its registry.
pub(crate) struct Builtin {
    pub(crate) cluster: Cluster,
    registry: Registry,
}

impl Builtin {
    /// Its node has the image of [`Builtin::short_pod`] already.
    pub(crate) async fn start() -> anyhow::Result<Self> {
        let registry = Registry::start();
        registry.push("small:1", &TestImage::busybox());
        let cluster = Cluster::start_with(&format!("builtin --registry-mirror {}", registry.url())).await?;
        let builtin = Self { cluster, registry };
        run_job(&builtin.cluster, "first", builtin.short_pod(), (1, 1)).await?;
        Ok(builtin)
    }

    pub(crate) fn short_pod(&self) -> PodSpec {
        pod(format!("{}/small:1", self.registry.address()))
    }

    /// Lets this cluster, and one whose containerd has this socket, pull the same images: a large one, and two with many layers
    /// from a distant registry.
    pub(crate) async fn compare_pulls(
        &self,
        other: &Cluster,
        socket: &str,
        megabytes: u64,
    ) -> anyhow::Result<String> {
        let files = pack_files(megabytes)?;
        let unpacked = files.len() / 1_000_000;
        let image = TestImage::busybox().layer(Layer::from_tar(files));
        let packed = image.blobs()[1].len() / 1_000_000;
        let times = self.pull_on_both(other, socket, "large", &image).await?;
        let mut lines = vec![format!(
            "pull and unpack of {unpacked} MB, {packed} MB with gzip: {times}"
        )];

        let files = pack_files(LAYER_MEGABYTES)?;
        for (repository, bytes_per_second, rate) in
            [("distant", None, "any rate"), ("slow", Some(2_000_000), "2 MB/s")]
        {
            let image = (0..LAYERS).fold(TestImage::busybox(), |image, number| {
                // The mark makes each layer unique.
                let mark = Layer::new()
                    .file("mark", 0o644, format!("{repository} {number}"))
                    .tar();
                image.layer(Layer::from_tar(
                    [&mark[..mark.len() - TAR_END_BYTES], &files].concat(),
                ))
            });
            let packed = image.blobs()[1..].iter().map(Vec::len).sum::<usize>() / 1_000_000;
            self.registry.slow_down(LATENCY, bytes_per_second);
            let times = self.pull_on_both(other, socket, repository, &image).await?;
            lines.push(format!(
                "{LAYERS} layers, {packed} MB with gzip, {LATENCY:?} per request, {rate} per connection: {times}"
            ));
        }
        Ok(lines.join("\n"))
    }

    async fn pull_on_both(
        &self,
        other: &Cluster,
        socket: &str,
        repository: &str,
        image: &TestImage,
    ) -> anyhow::Result<String> {
        let manifest = self.registry.push(&format!("{repository}:1"), image);
        let repository = format!("{}/{repository}", self.registry.address());
        let name = format!("{repository}:1");

        let peer = tokio::net::UnixStream::connect(socket).await?.peer_cred()?;
        let containerd = peer.pid().context("containerd has no process ID")?.try_into()?;
        let ours = pull(&self.cluster, &name, self.cluster.agent_id()?).await?;
        let theirs = pull(other, &name, containerd).await?;
        let names = [name, format!("{repository}@{manifest}"), digest(&image.config())];
        succeed(
            Command::new("ctr")
                .args(["-a", socket, "-n", "k8s.io", "images", "rm", "--sync"])
                .args(names),
        )?;
        Ok(format!("builtin {ours}; containerd {theirs}"))
    }
}

fn pack_files(megabytes: u64) -> anyhow::Result<Vec<u8>> {
    let files = Command::new("sh")
        .args(["-c", PACK_FILES, "sh", &(megabytes * 1_000_000).to_string()])
        .output()?;
    ensure!(
        files.status.success(),
        "tar: {}",
        String::from_utf8_lossy(&files.stderr)
    );
    Ok(files.stdout)
}

fn pod(image: String) -> PodSpec {
    let mut pod = true_spec();
    pod.containers[0].image = image;
    pod.host_network = true;
    pod
}

/// How much longer the first Job with an image takes than the second, and how much the process that pulls grows meanwhile.
async fn pull(cluster: &Cluster, image: &str, puller: u32) -> anyhow::Result<String> {
    rustix::fs::sync();
    let (before, mut peak) = (anonymous_bytes(puller), 0);
    let mut job = Box::pin(run_job(cluster, "pull", pod(image.to_owned()), (1, 1)));
    let first = loop {
        match tokio::time::timeout(SAMPLE_INTERVAL, &mut job).await {
            Ok(elapsed) => break elapsed?,
            Err(_) => peak = anonymous_bytes(puller).max(peak),
        }
    };
    rustix::fs::sync();
    let second = run_job(cluster, "pulled", pod(image.to_owned()), (1, 1)).await?;
    cluster.remove_jobs().await?;
    Ok(format!(
        "{:.1} s and {} MB more memory",
        first.saturating_sub(second).as_secs_f64(),
        peak.saturating_sub(before) / 1_000_000
    ))
}

/// The resident memory of a process and its children, without the pages of files, which they share.
fn anonymous_bytes(process: u32) -> u64 {
    let of_one = |entry: std::fs::DirEntry| {
        let status = std::fs::read_to_string(entry.path().join("status")).ok()?;
        let number = |key| {
            status.lines().find_map(|line| {
                line.strip_prefix(key)?
                    .split_whitespace()
                    .next()?
                    .parse::<u64>()
                    .ok()
            })
        };
        let counts = [number("Pid:"), number("PPid:")].contains(&Some(process.into()));
        number("RssAnon:").filter(|_| counts)
    };
    std::fs::read_dir("/proc")
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(of_one)
        .sum::<u64>()
        * 1024
}
