//! Exports of NFS servers, mounted on this node, from where containers get them. Never removes a file: what is below a mount point
//! belongs to the server.

use std::net::Ipv6Addr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;

use bosun_host::{Disk, Host};
use bosun_proto::core_v1::NfsVolumeSource;
use bosun_runtime::linux::nfs_mount;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// Where they are mounted. Not in the data directory, because people and `bosun run` remove that with all that is in it.
const ROOT: &str = "/run/bosun-nfs";
/// How many bytes of a name go into one directory. With [`CONTINUED`] or the suffix of a mark, that is as long as the kernel allows.
const NAME_BYTES_MAX: usize = 254;
/// Ends the name of a directory in which the name of a mount point goes on. No encoded name has it.
const CONTINUED: &str = "+/";
/// The options of all mounts begin with these.
const FIRST_OPTIONS: &str = "nosuid,nodev";

/// What is mounted, and how.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Export {
    /// The server and the path on it.
    source: String,
    /// As mount(8) expects them.
    options: String,
}

impl Export {
    /// Devices and setuid programs have no effect, unless the options say so: the processes of some runtimes are on the node itself, and
    /// the person who chose the server could give them all rights there.
    pub(crate) fn new(volume: &NfsVolumeSource, options: &[String]) -> Self {
        let NfsVolumeSource {
            server,
            path,
            read_only,
        } = volume;
        let mut all = vec![FIRST_OPTIONS];
        all.extend(options.iter().map(String::as_str));
        all.extend(read_only.then_some("ro"));
        Self {
            source: if server.parse::<Ipv6Addr>().is_ok() {
                format!("[{server}]:{path}")
            } else {
                format!("{server}:{path}")
            },
            options: all.join(","),
        }
    }

    /// `SERVER:PATH`.
    pub(crate) fn source(&self) -> &str {
        &self.source
    }

    /// Where agents mount it.
    pub(crate) fn mount_point(&self) -> String {
        format!("{ROOT}/{}", self.relative_path())
    }

    /// The path of its mount point below the directory that has all of them.
    fn relative_path(&self) -> String {
        let name = format!("{} {}", self.source, self.options);
        let mut rest = utf8_percent_encode(&name, NON_ALPHANUMERIC).to_string();
        let mut path = String::new();
        while rest.len() > NAME_BYTES_MAX {
            let tail = rest.split_off(NAME_BYTES_MAX);
            path.push_str(&rest);
            path.push_str(CONTINUED);
            rest = tail;
        }
        path + &rest
    }

    /// The inverse of [`Self::relative_path`].
    fn from_relative_path(path: &str) -> Option<Self> {
        let joined = path.replace(CONTINUED, "");
        let name = percent_decode_str(&joined).decode_utf8().ok()?;
        let (source, more_options) = name.rsplit_once(&format!(" {FIRST_OPTIONS}"))?;
        Some(Self {
            source: source.to_owned(),
            options: format!("{FIRST_OPTIONS}{more_options}"),
        })
    }

    /// What pods show until its server answers.
    pub(crate) fn unanswered(&self) -> String {
        format!(
            "{} is not mounted yet: its NFS server has not answered",
            self.source
        )
    }

    /// The arguments of mount(8).
    fn arguments<'a>(&'a self, path: &'a str) -> [&'a str; 6] {
        ["-t", "nfs", "-o", &self.options, &self.source, path]
    }
}

/// The mount points on this node. All agents of the machine share them, so they stay mounted.
pub(crate) struct NfsExports {
    disk: Arc<dyn Disk>,
    root: String,
    /// The program mount(8).
    program: String,
}

impl NfsExports {
    pub(crate) fn new(host: &Host) -> Self {
        Self {
            disk: Arc::clone(&host.disk),
            root: ROOT.to_owned(),
            program: "mount".to_owned(),
        }
    }

    /// The path where an export is mounted. Mounts it if it is not. Takes as long as the server does not answer. The error is a
    /// sentence for users.
    pub(crate) fn provide(&self, export: &Export) -> Result<String, String> {
        let source = &export.source;
        let path = format!("{}/{}", self.root, export.relative_path());
        let mount_point = Path::new(&path);
        let failed = |error| format!("{source} cannot be mounted at {path}: {error}");
        if !nfs_mount::prepare(&*self.disk, mount_point).map_err(failed)? {
            self.mount(export, &path)?;
        }
        nfs_mount::mark_used(mount_point).map_err(failed)?;
        Ok(path)
    }

    /// Like [`Self::provide`], for the export with this mount point. The record of a use has only that path.
    pub(crate) fn provide_at(&self, path: &str) -> Result<String, String> {
        let relative = path.strip_prefix(&format!("{}/", self.root));
        let export = relative.and_then(Export::from_relative_path);
        self.provide(&export.ok_or_else(|| format!("{path} is no mount point of the agent"))?)
    }

    fn mount(&self, export: &Export, path: &str) -> Result<(), String> {
        let source = &export.source;
        let mounting = Command::new(&self.program)
            .args(export.arguments(path))
            .stdin(Stdio::null())
            .output();
        match mounting {
            Ok(output) if output.status.success() => Ok(()),
            Ok(output) => {
                let problem = String::from_utf8_lossy(&output.stderr);
                Err(format!("{source} cannot be mounted: {}", problem.trim()))
            }
            Err(error) => Err(format!("the program mount cannot be run: {error}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn export(server: &str, read_only: bool, options: &[String]) -> Export {
        let volume = NfsVolumeSource {
            server: server.to_owned(),
            path: "/a".to_owned(),
            read_only,
        };
        Export::new(&volume, options)
    }

    #[test]
    fn the_program_mount_gets_the_export_and_its_options() {
        let options = ["vers=4.2".to_owned()];
        for (export, source, options) in [
            (export("files", false, &[]), "files:/a", "nosuid,nodev"),
            (
                export("fe80::1", true, &options),
                "[fe80::1]:/a",
                "nosuid,nodev,vers=4.2,ro",
            ),
        ] {
            assert_eq!(export.arguments("/m"), ["-t", "nfs", "-o", options, source, "/m"]);
        }
    }

    /// Such exports could not be mounted, because the kernel allows names of 255 bytes.
    #[test]
    fn long_names_are_divided_and_stay_different() {
        let path = |length: usize| export(&"a".repeat(length), false, &[]).relative_path();
        let all = (230..600).map(path).collect::<std::collections::BTreeSet<_>>();
        assert_eq!(all.len(), 370);
        for path in &all {
            assert!(
                path.split('/').all(|name| (1..=255).contains(&name.len())),
                "{path}"
            );
        }
        assert!(!path(200).contains('/'), "short ones stay as they are");
    }

    #[test]
    fn the_mount_point_names_its_export() {
        let options = ["vers=4.2".to_owned(), FIRST_OPTIONS.to_owned()];
        for server in ["fe80::1", "a b+/ nosuid,nodev", &"a.".repeat(300)] {
            let export = export(server, true, &options);
            assert_eq!(Export::from_relative_path(&export.relative_path()), Some(export));
        }
    }

    /// The program `true` leaves a bare directory, as `umount -l` does.
    #[test]
    fn a_bare_mount_point_is_flushed_only_if_no_pod_has_got_the_export() {
        let directory = tempfile::tempdir().unwrap();
        let exports = |program: &str| NfsExports {
            disk: Host::system().disk,
            root: format!("{}/nfs", directory.path().display()),
            program: program.to_owned(),
        };
        let export = export(&"a".repeat(500), false, &[]);
        let path = format!("{}/{}", exports("").root, export.relative_path());
        let flush = || nfs_mount::flush(Path::new(&path)).map_err(|error| error.kind());
        assert_eq!(flush(), Ok(()));
        for _ in 0..2 {
            exports("false").provide(&export).unwrap_err();
            assert_eq!(flush(), Ok(()));
        }
        assert_eq!(exports("true").provide_at(&path).as_ref(), Ok(&path));
        assert_eq!(flush(), Err(std::io::ErrorKind::NotFound));
        exports("false").provide_at(&path).unwrap_err();
        assert_eq!(flush(), Err(std::io::ErrorKind::NotFound));
    }

    #[test]
    fn an_export_is_there_only_if_it_could_be_mounted() {
        let directory = tempfile::tempdir().unwrap();
        let provide = |program: &str| {
            let exports = NfsExports {
                disk: Host::system().disk,
                root: directory.path().to_str().unwrap().to_owned(),
                program: program.to_owned(),
            };
            exports.provide(&export("files", false, &[]))
        };
        let problem = provide("false").unwrap_err();
        assert!(problem.starts_with("files:/a cannot be mounted"), "{problem}");
        assert!(provide("true").is_ok());
    }
}
