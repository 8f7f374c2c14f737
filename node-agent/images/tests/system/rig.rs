//! A store and its mirror, and ways to look at both.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use bosun_host::Host;
use bosun_images::{Image, ImageError, Progress, PullPolicy, Registries, Request, Settings, Store};
use bosun_images_testing::{Layer, Registry, TestImage, digest};
use rustix::thread::UnshareFlags;

const PROGRAM: &str = env!("CARGO_BIN_EXE_bosun-images-test-program");

/// For scripts: makes all images look unused for long.
pub(crate) const AGE: &str = "touch -d '1 hour ago' store/*/stacks/*";

pub(crate) struct Rig {
    pub(crate) registry: Registry,
    pub(crate) store: Store,
    pub(crate) settings: Settings,
    directory: tempfile::TempDir,
}

impl Rig {
    /// Gives this thread, and all that it starts, a mount namespace. The rig is on a tmpfs of 64 MiB, which syncs at once.
    pub(crate) fn new() -> Self {
        let rig = Self::on_disk();
        rig.shell("mount -t tmpfs -o size=64m,nr_inodes=20000 tmpfs .");
        rig
    }

    /// For tests with `user.` attributes, which the tmpfs of older kernels lacks.
    pub(crate) fn on_disk() -> Self {
        bosun_linux::unshare(UnshareFlags::NEWNS).expect("this test needs root");
        let (registry, directory) = (Registry::start(), tempfile::tempdir().unwrap());
        let settings = Settings {
            directory: directory.path().join("store"),
            registries: Registries {
                mirrors: vec![registry.url().parse().unwrap()],
                ..Registries::default()
            },
            local_docker: None,
            program: PROGRAM.into(),
        };
        let rig = Self {
            registry,
            store: Store::new(Host::system(), settings.clone()),
            settings,
            directory,
        };
        rig.shell("mount --make-rprivate / && mount --bind . .");
        rig
    }

    /// Replaces the store by one with other settings.
    pub(crate) fn restart(&mut self, change: impl FnOnce(&mut Settings)) {
        change(&mut self.settings);
        self.store = Store::new(Host::system(), self.settings.clone());
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) async fn get(&self, name: &str, policy: PullPolicy) -> Result<Image, ImageError> {
        self.ask(request(name, policy)).await
    }

    pub(crate) async fn ask(&self, request: Request) -> Result<Image, ImageError> {
        self.store.get(request, &Progress::default()).await
    }

    /// A script in the rig's directory, with the variables PROGRAM and MIRROR.
    pub(crate) fn command(&self, script: &str) -> Command {
        let mut command = Command::new("sh");
        command
            .args(["-ec", script])
            .current_dir(self.directory.path())
            .stdout(Stdio::piped());
        command.env("PROGRAM", PROGRAM).env("MIRROR", self.registry.url());
        command
    }

    #[track_caller]
    pub(crate) fn shell(&self, script: &str) -> String {
        let output = self.command(script).output().unwrap();
        assert!(
            output.status.success(),
            "{script}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    /// The number of entries in a directory of the store.
    pub(crate) fn count(&self, directory: &str) -> usize {
        let roots = fs::read_dir(self.path("store")).into_iter().flatten();
        roots
            .map(|root| fs::read_dir(root.unwrap().path().join(directory)).map_or(0, Iterator::count))
            .sum()
    }

    /// How often the mirror was asked for this layer.
    pub(crate) fn downloads(&self, blob: &[u8]) -> usize {
        let digest = digest(blob);
        self.registry
            .requests()
            .iter()
            .filter(|request| request.ends_with(&digest))
            .count()
    }

    /// Mounts an image on `merged`, over the one before.
    pub(crate) fn mount(&self, image: &Image) -> PathBuf {
        self.shell("mkdir -p merged empty");
        std::env::set_current_dir(&image.layers_directory).unwrap();
        let options = format!(
            "lowerdir={}:{}",
            image.layers.join(":"),
            self.path("empty").display()
        );
        let options = std::ffi::CString::new(options).unwrap();
        rustix::mount::mount(
            "overlay",
            self.path("merged"),
            "overlay",
            rustix::mount::MountFlags::RDONLY,
            options.as_c_str(),
        )
        .unwrap();
        self.path("merged")
    }
}

impl Drop for Rig {
    fn drop(&mut self) {
        while rustix::mount::unmount(self.directory.path(), rustix::mount::UnmountFlags::DETACH).is_ok() {}
    }
}

pub(crate) fn request(name: &str, policy: PullPolicy) -> Request {
    Request {
        name: name.to_owned(),
        policy,
        ..Request::default()
    }
}

/// An image with one layer for each of these files.
pub(crate) fn image(files: &[&str]) -> TestImage {
    files.iter().fold(TestImage::new(), |image, name| {
        image.layer(Layer::new().file(name, 0o644, name))
    })
}

/// Locks an image as a container does.
pub(crate) fn hold(image: &Image) -> File {
    let file = File::open(&image.lock).unwrap();
    file.lock_shared().unwrap();
    file
}

#[track_caller]
pub(crate) fn assert_fails(result: Result<Image, ImageError>, expected: &str) {
    let message = result.unwrap_err().to_string();
    assert!(message.contains(expected), "{message}");
}

pub(crate) async fn until(condition: impl Fn() -> bool) {
    let wait = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_mins(1), wait).await.unwrap();
}

pub(crate) fn xattr(path: &Path, name: &str) -> Option<Vec<u8>> {
    let mut value = [0; 64];
    let length = rustix::fs::lgetxattr(path, name, &mut value).ok()?;
    Some(value[..length].to_vec())
}

/// A value of `security.capability` that contains a newline.
pub(crate) const CAPABILITY: [u8; 20] = [1, 0, 0, 2, b'\n', 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
