//! Compares the store with other programs: umoci for trees, skopeo and docker-registry for formats.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use bosun_host::Entropy as _;
use bosun_host_testing::SeededEntropy;
use bosun_images::PullPolicy::{Always, IfMissing};
use bosun_images_testing::{Layer, TestImage};
use tar::EntryType;

use crate::rig::{CAPABILITY, Rig, assert_fails, until, xattr};

/// The latest modification time in generated layers, in seconds.
const TIME_MAX: u64 = 100_000;

/// Makes random layers that are valid on top of each other. Few names make for many collisions.
struct Generator {
    entropy: SeededEntropy,
    /// What surely exists, by its path without links.
    files: BTreeMap<String, Kind>,
}

#[derive(Clone, PartialEq)]
enum Kind {
    Directory,
    File,
    /// With the path that it leads to.
    Link(String),
}

impl Generator {
    fn image(seed: u64) -> TestImage {
        let mut generator = Self {
            entropy: SeededEntropy::new(seed),
            files: BTreeMap::from([(".".to_owned(), Kind::Directory)]),
        };
        (0..4).fold(TestImage::new(), |image, _| {
            image.layer((0..40).fold(Layer::new(), |layer, _| generator.entry(layer)))
        })
    }

    fn pick<T: Clone>(&self, choices: &[T]) -> T {
        choices[usize::try_from(self.entropy.next_u64()).unwrap() % choices.len()].clone()
    }

    fn all(&self, kind: &Kind) -> Vec<String> {
        self.files
            .iter()
            .filter(|(_, other)| *other == kind)
            .map(|(path, _)| path.clone())
            .collect()
    }

    fn entry(&mut self, layer: Layer) -> Layer {
        let parent = self.pick(&self.all(&Kind::Directory));
        let spelled = self.pick(&[self.all(&Kind::Link(parent.clone())), vec![parent.clone()]].concat());
        let name = self.pick(&["a", "b", "c", "ü d", &"e".repeat(101)]).to_owned();
        let (real, path) = (format!("{parent}/{name}"), format!("{spelled}/{name}"));
        let number = self.entropy.next_u64() % TIME_MAX;
        let layer = layer
            .owner(self.pick(&[0, 1, 70_000]), self.pick(&[0, 2]))
            .modified(number + 1);
        let mode = self.pick(&[0, 0o644, 0o755, 0o1777, 0o2755, 0o4711]);
        let action = self.pick(b"ddddddffffsshhpwwo");
        let old = self.files.remove(&real);
        if action != b'd' {
            self.files
                .retain(|other, _| !other.starts_with(&format!("{real}/")));
        }
        let (layer, kind) = match action {
            b'w' => return layer.whiteout(&path),
            b'o' if old == Some(Kind::Directory) => {
                (layer.directory(&path, mode).opaque(&path), Kind::Directory)
            }
            b'd' => (self.extras(layer).directory(&path, mode), Kind::Directory),
            b'p' => (layer.entry(EntryType::Fifo, &path, mode, "", b""), Kind::File),
            b's' => {
                let target = self.pick(&self.all(&Kind::Directory));
                let start = self.pick(&["/".to_owned(), "../".repeat(real.matches('/').count())]);
                (layer.symlink(&path, &(start + &target)), Kind::Link(target))
            }
            b'h' if !self.all(&Kind::File).is_empty() => (
                layer.hard_link(&path, &self.pick(&self.all(&Kind::File))),
                Kind::File,
            ),
            _ => (
                self.extras(layer)
                    .file(&path, mode, number.to_string().repeat(self.pick(&[0, 1, 512]))),
                Kind::File,
            ),
        };
        self.files.insert(real, kind);
        layer
    }

    fn extras(&self, layer: Layer) -> Layer {
        match self.pick(&[0, 1, 2, 3, 4]) {
            0 => layer.xattr("user.a", "1\n2"),
            1 => layer.xattr("security.capability", CAPABILITY),
            2 => layer.pax("mtime", "7.25"),
            _ => layer,
        }
    }
}

/// Writes the image to the directory `oci`, and returns the tree that umoci makes of it.
fn umoci(rig: &Rig, image: &TestImage) -> PathBuf {
    fs::write(rig.path("oci.tar"), image.oci_archive("app")).unwrap();
    rig.shell(
        "rm -rf oci bundle; mkdir oci; tar -C oci -xf oci.tar; umoci raw unpack --image oci:app bundle",
    );
    rig.path("bundle")
}

/// Compares all that a container can see, except the numbers of links, which an overlay keeps for each layer.
fn assert_same(ours: &Path, theirs: &Path, case: &str) {
    let names = |directory| {
        fs::read_dir(directory)
            .unwrap()
            .map(|entry| entry.unwrap().file_name())
            .collect::<BTreeSet<_>>()
    };
    assert_eq!(names(ours), names(theirs), "{case}: {}", ours.display());
    for (ours, theirs) in names(ours)
        .iter()
        .map(|name| (ours.join(name), theirs.join(name)))
    {
        let judged = theirs.symlink_metadata().unwrap();
        // umoci leaves the current time on a directory that a whiteout has emptied only in part.
        let has_time = !judged.is_dir() || judged.mtime().cast_unsigned() <= TIME_MAX;
        let describe = |path: &Path| {
            let file = path.symlink_metadata().unwrap();
            (
                (file.mode(), file.uid(), file.gid()),
                has_time.then(|| file.modified().unwrap()),
                file.is_file().then(|| fs::read_to_string(path).unwrap()),
                path.read_link().ok(),
                ["user.a", "security.capability"].map(|name| xattr(path, name)),
            )
        };
        assert_eq!(describe(&ours), describe(&theirs), "{case}: {}", ours.display());
        if judged.is_dir() {
            assert_same(&ours, &theirs, case);
        }
    }
}

/// `BOSUN_STACKS=1000` tries more of them.
#[tokio::test]
async fn generated_stacks_unpack_as_with_umoci() {
    for seed in 0..std::env::var("BOSUN_STACKS").map_or(20, |count| count.parse().unwrap()) {
        let (rig, image) = (Rig::new(), Generator::image(seed));
        rig.registry.push("t/app", &image);
        let pulled = rig
            .get("t/app", IfMissing)
            .await
            .unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        assert_same(&rig.mount(&pulled), &umoci(&rig, &image), &format!("seed {seed}"));
    }
}

#[tokio::test]
async fn what_skopeo_writes_can_be_read() {
    let mut rig = Rig::new();
    let expected = umoci(&rig, &Generator::image(0));
    fs::write(
        rig.path("config.yml"),
        "{version: 0.1, storage: {filesystem: {rootdirectory: data}}, http: {addr: '127.0.0.1:0'}}",
    )
    .unwrap();
    rig.shell(
        "touch log; command -v docker-registry || { echo install the package docker-registry >&2; false; }",
    );
    let mut serve = tokio::process::Command::from(rig.command("exec docker-registry serve config.yml 2>log"));
    let _registry = serve.stdout(Stdio::null()).kill_on_drop(true).spawn().unwrap();
    let address = || rig.shell(r"sed -n 's/.*listening on \([0-9.:]*\).*/\1/p' log");
    until(|| !address().is_empty()).await;
    let address = address();
    rig.restart(|settings| settings.registries.mirrors = vec![format!("http://{address}").parse().unwrap()]);

    let copy = "rm -rf store data; skopeo --insecure-policy copy --dest-tls-verify=false oci:oci:app";
    for options in ["--format v2s2", "--format oci", "--dest-compress-format zstd"] {
        rig.shell(&format!("{copy} {options} docker://{address}/t/app"));
        assert_same(
            &rig.mount(&rig.get("t/app", Always).await.unwrap()),
            &expected,
            options,
        );
        rig.get("t/app", Always).await.unwrap();
    }
    assert_fails(
        rig.get("t/app:other", Always).await,
        "404 Not Found (manifest unknown)",
    );
    for format in ["docker-archive", "oci-archive"] {
        rig.shell(&format!("{copy} {format}:{format}:t/app:1"));
        assert_eq!(
            rig.store.archive_names(&rig.path(format)).await.unwrap(),
            ["docker.io/t/app:1"]
        );
        rig.store.set_archive("", "t/app:1", Some(rig.path(format)));
        assert_same(
            &rig.mount(&rig.get("t/app:1", Always).await.unwrap()),
            &expected,
            format,
        );
    }
}
