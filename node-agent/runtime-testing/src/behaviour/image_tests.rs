//! Containers from images without an engine. Where it has an answer, containerd is the judge.
#![expect(clippy::disallowed_methods, reason = "looks at the real files")]

use std::collections::BTreeSet;
use std::time::Duration;

use bosun_images_testing::{Layer, TestImage};
use bosun_runtime::images::{Progress, Request};
use bosun_runtime::{
    Cleanup, ContainerDevice, ContainerSpec, DeviceEdits, DeviceHook, ExecRequest, HostPathKind, LogRequest,
    Mount, MountSource, Propagation, Runtime, Seccomp, StopSignal, StreamRequest, User,
};

use super::ticks::until;
use super::{Rig, id, logs};

/// Prints what a process is and sees. Leaves out what depends on how the image is stored, and on the version of containerd, and
/// the two signals that glibc reserves.
const DESCRIBE: &str = r#"
exec 2>&1
echo "arguments $# $*; directory $(pwd); umask $(umask); groups $(id -G | xargs -n1 | sort -nu | xargs)"
echo open $(ls /proc/self/fd); echo host $(hostname)
grep -E '^(Uid|Gid|Cap|NoNewPrivs|Seccomp:|SigBlk)' /proc/self/status
echo ignores $((0x$(awk '/SigIgn/ {print $2}' /proc/self/status) & 0x7fffffff))
env
awk '$5 != "/" && $5 !~ "^/sys/fs/cgroup(/unified)?$" {print "mount", $5, $6}' /proc/self/mountinfo | sed 's/,relatime//; /data/s/,nodev//'
stat -c '%N %F %a %u %g %t %T' /dev/* / | grep -v /dev/core
for path in /file /tmp/file /data/file /dev/shm/file /dev/stdout; do (: >>$path) && echo may write $path; done
grep -q ' /data .* - overlay ' /proc/self/mountinfo && echo the volume is on overlayfs
unshare -U true && echo may create a user namespace
mknod /dev/log-of-kernel c 1 11 && (: >/dev/log-of-kernel) && echo may open another device
rm -f /dev/log-of-kernel
echo end.
"#;

/// A change of the usual container.
type Variant = fn(&mut ContainerSpec);
const VARIANTS: [(&str, Variant); 7] = [
    ("defaults", |_| {}),
    ("root", |spec| {
        spec.user = user(0, None);
        spec.command = vec!["own".into(), "argument".into()];
        spec.environment = vec![("A".to_owned(), "of the pod".into())];
    }),
    ("known-user", |spec| {
        spec.user = user(33, None);
        spec.security.groups = vec![7];
        spec.working_directory = Some("/not/there".to_owned());
    }),
    ("group-alone", |spec| {
        spec.user = Some(User {
            uid: None,
            gid: Some(5),
        });
        spec.user_name = Some("app".to_owned());
    }),
    ("restricted", |spec| {
        spec.user = user(1234, Some(5));
        spec.security.dropped_capabilities = vec!["ALL".to_owned()];
        spec.security.added_capabilities = vec!["NET_BIND_SERVICE".to_owned()];
        spec.security.no_new_privileges = true;
        spec.security.seccomp = Seccomp::RuntimeDefault;
    }),
    ("read-only", |spec| {
        spec.user = user(0, None);
        spec.security.read_only_root = true;
        spec.security.seccomp = Seccomp::RuntimeDefault;
    }),
    ("admin", |spec| {
        spec.user = user(0, Some(4));
        spec.security.added_capabilities = vec!["SYS_ADMIN".to_owned()];
        spec.security.dropped_capabilities = vec!["CHOWN".to_owned()];
        spec.security.seccomp = Seccomp::RuntimeDefault;
    }),
];

#[expect(clippy::unnecessary_wraps, reason = "the type of the field")]
fn user(uid: u32, gid: Option<u32>) -> Option<User> {
    Some(User { uid: Some(uid), gid })
}

impl Rig {
    /// Returns a name by which engines can pull the image, too.
    fn push(&self, name: &str, image: &TestImage) -> String {
        let registry = self.registry.as_ref().unwrap();
        registry.push(&format!("test/{name}:1"), image);
        format!("{}/test/{name}:1", registry.address())
    }

    /// The lines of [`DESCRIBE`] from the container itself and from a command in it, and the exit code after its stop signal.
    async fn describe(&mut self, spec: &ContainerSpec) -> BTreeSet<String> {
        self.start(spec).await;
        self.started().await;
        let request = LogRequest {
            follow: true,
            ..logs(&spec.id.pod_uid)
        };
        let (mut output, mut first) = (self.runtime().logs(request).await.unwrap(), String::new());
        while !first.ends_with("end.\n") {
            first += std::str::from_utf8(&output.recv().await.expect(&first).unwrap()).unwrap();
        }
        let (command, _) = self.exec(&spec.id, &["sh", "-c", DESCRIBE]).await.unwrap();
        self.runtime().signal(&spec.id, StopSignal::Terminate);
        let exit = format!("exit code {}", self.ended().await.exit_code);
        let first = first.lines().map(str::to_owned);
        first
            .chain(command.lines().map(|line| format!("exec: {line}")))
            .chain([exit])
            .collect()
    }
}

pub async fn containers_are_as_with_containerd(rig: &mut Rig) {
    // The image's user is in no further group, because containerd 1.6.20 adds those only for a user that the pod names.
    let users = Layer::new()
        .file(
            "etc/passwd",
            0o644,
            b"root:x:0:0::/root:\nweb:x:33:34::/var/www:\napp:x:40:41::/app:\n",
        )
        .file("etc/group", 0o644, b"root:x:0:\nlogs:x:4:web\nweb:x:34:\n")
        .symlink("etc/resolv.conf", "../run/resolved/stub.conf")
        .owner(33, 34)
        .directory("data", 0o755);
    let script = format!("trap 'exit 9' USR1; echo pid $$; {DESCRIBE} sleep 1000 & wait");
    let image = TestImage::busybox()
        .layer(users)
        .entrypoint(&["sh", "-c", &script, "sh"])
        .cmd(&["of the image"]);
    let image = image
        .user("app")
        .env("A=b=c")
        .working_dir("/tmp")
        .stop_signal("SIGUSR1")
        .volume("/data");
    let image = rig.push("judged", &image);
    let compare = async |judge: &mut Rig| {
        let mut differences = Vec::new();
        for (pod, change) in VARIANTS {
            let mut spec = ContainerSpec {
                image: image.clone(),
                command: Vec::new(),
                image_entrypoint: true,
                host_network: true,
                ..rig.shell(pod, "")
            };
            change(&mut spec);
            let (ours, theirs) = tokio::join!(rig.describe(&spec), judge.describe(&spec));
            assert!(
                ours.contains("pid 1") && ours.contains("exit code 9"),
                "{ours:#?}"
            );
            differences.extend(
                ours.difference(&theirs)
                    .map(|line| format!("{pod}: only here: {line}")),
            );
            differences.extend(
                theirs
                    .difference(&ours)
                    .map(|line| format!("{pod}: only with containerd: {line}")),
            );
        }
        assert!(differences.is_empty(), "{}", differences.join("\n"));
    };
    Rig::privileged("containerd")
        .await
        .check_and_clean_up(compare)
        .await;
}

pub async fn the_node_says_that_it_isolates_pods_that_have_a_network(rig: &mut Rig) {
    let bridge = Some(bosun_runtime::PodBridge::PRIVATE);
    assert!(rig.runtime().pod_isolation(bridge).await.is_isolated);
    assert!(!rig.runtime().pod_isolation(None).await.is_isolated);
}

pub async fn without_a_device_filter_pods_cannot_create_device_files(rig: &mut Rig) {
    let bridge = Some(bosun_runtime::PodBridge::PRIVATE);
    assert!(rig.runtime().pod_isolation(bridge).await.is_isolated);
    assert_eq!(
        rig.run(&rig.shell("p", "mknod /dev/other c 1 11"))
            .await
            .exit_code,
        1
    );
}

pub async fn an_image_is_collected_only_after_its_pod_is_gone(rig: &mut Rig) {
    // No container starts, so only the pod holds the image.
    rig.prepare(&id("p", 0)).await;
    let store = rig.runtime().image_store().unwrap();
    let request = Request {
        name: rig.image.to_owned(),
        ..Request::default()
    };
    let image = store.get(request, &Progress::default()).await.unwrap();
    let layer = image.layers_directory.join(&image.layers[0]);
    let lock = std::fs::File::open(&image.lock).unwrap();
    let forget_last_use = || lock.set_modified(std::time::UNIX_EPOCH).unwrap();
    forget_last_use();
    store.collect(Duration::ZERO).await;
    assert!(layer.exists());

    rig.runtime().clean_up(Cleanup::Pod("p".into()));
    // One collection may not be enough: a process that another check has just forked shares the lock until its exec.
    until("the image is collected", || {
        let is_present = layer.exists();
        if is_present {
            forget_last_use();
            rig.runtime().clean_up(Cleanup::UnusedImages);
        }
        !is_present
    })
    .await;
}

pub async fn a_command_gets_no_descriptor_of_the_launcher(rig: &mut Rig) {
    let spec = rig.shell("p", "sleep 1000");
    rig.start(&spec).await;
    rig.started().await;
    rig.exec(&spec.id, &["ln", "-sf", "/proc/self/fd/2", "/dev/null"])
        .await
        .unwrap();
    let refusal = rig.exec(&spec.id, &["true"]).await.unwrap_err();
    assert!(refusal.contains("/dev/null"), "{refusal}");
}

pub async fn only_its_own_devices_can_be_opened(rig: &mut Rig) {
    let script =
        "mknod /dev/other c 1 11; (: >/dev/other) 2>/dev/null; echo $?; (: <>/dev/null <>/dev/ptmx); echo $?";
    for (pod, expected) in [("none", "1\n0\n"), ("r", "1\n0\n"), ("rw", "0\n0\n")] {
        let mut spec = rig.shell(pod, script);
        let file = bosun_runtime::DeviceFile {
            permissions: pod.to_owned(),
            ..bosun_runtime::DeviceFile::at("/dev/kmsg")
        };
        spec.devices.extend((pod != "none").then(|| ContainerDevice {
            files: vec![file],
            ..ContainerDevice::default()
        }));
        rig.run(&spec).await;
        assert_eq!(rig.output(logs(pod)).await, expected, "{pod}");
    }
}

pub async fn an_image_that_points_at_the_node_does_not_start(rig: &mut Rig) {
    let with = |layer| TestImage::busybox().layer(layer);
    for (pod, image, reason) in [
        (
            "proc",
            with(Layer::new().symlink("proc", "tmp")),
            "/proc is a symbolic link",
        ),
        (
            "root",
            with(Layer::new().symlink("etc/hosts", "/..")),
            "leads to / or into /proc",
        ),
        (
            "setting",
            with(Layer::new().symlink("etc/hosts", "/proc/uptime")),
            "leads to / or into /proc",
        ),
        (
            "directory",
            TestImage::busybox().working_dir("/proc/self/root/tmp"),
            "workingDir",
        ),
        (
            "users",
            with(Layer::new().symlink("etc/passwd", "/tmp")),
            "no regular file",
        ),
        (
            "format",
            with(Layer::new().file("bin/sh", 0o755, b"\x7fELF\x02\x01\x01\0")),
            "exec format error",
        ),
        (
            "overflow",
            TestImage::busybox().user("4294967296"),
            "is not between",
        ),
    ] {
        let spec = ContainerSpec {
            image: rig.push(pod, &image),
            ..rig.shell(pod, "true")
        };
        rig.start(&spec).await;
        let ended = rig.ended().await;
        assert!(
            ended.started_at.is_none() && ended.message.contains(reason),
            "{pod}: {ended:?}"
        );
    }
    let scratch = || std::fs::read_dir(rig.supervisor.path().join("containers")).unwrap();
    until("their writable layers are removed", || scratch().count() == 0).await;
}

pub async fn a_container_whose_image_was_not_prepared_does_not_run_on_the_host(rig: &mut Rig) {
    rig.runtime().start(rig.shell("p", "true"));
    assert_eq!(rig.ended().await.started_at, None);
}

pub async fn each_run_begins_with_the_files_of_its_image(rig: &mut Rig) {
    let mut spec = rig.shell("p", "test ! -e /file && touch /file && rm /bin/ls");
    for run in 0..2 {
        spec.id.run = run;
        assert_eq!(rig.run(&spec).await.exit_code, 0);
    }
}

/// The kernel lets the first process of a PID namespace end only when all others are reaped.
pub async fn a_client_that_does_not_read_delays_no_exit(rig: &mut Rig) {
    let spec = rig.shell("p", "sleep 1000");
    rig.start(&spec).await;
    rig.started().await;
    let request = ExecRequest {
        id: spec.id.clone(),
        command: vec!["yes".into()],
        ..ExecRequest::default()
    };
    let _unread = rig.runtime().connect(StreamRequest::Exec(request)).await.unwrap();
    let until_blocked =
        r#"until now=$(grep wchar /proc/$(pidof yes)/io); [ "$now" = "$was" ]; do was=$now; sleep 0.2; done"#;
    rig.exec(&spec.id, &["sh", "-c", until_blocked]).await.unwrap();
    rig.runtime().signal(&spec.id, StopSignal::Kill);
    assert_eq!(rig.ended().await.exit_code, 137);
}

pub async fn a_device_brings_its_mounts_and_hooks(rig: &mut Rig) {
    let library = rig.supervisor.path().join("library");
    std::fs::write(&library, "driver\n").unwrap();
    let mount = Mount {
        path: "/lib/driver.so.1".to_owned(),
        source: MountSource::Host {
            path: library.display().to_string(),
            kind: HostPathKind::Existing,
        },
        sub_path: String::new(),
        read_only: true,
        propagation: Propagation::Private,
    };
    let script = r#"set -e; root=$(jq -er .root.path "$(jq -er .bundle)/config.json"); ln -s driver.so.1 "${root:?}/lib/$NAME""#;
    let hook = DeviceHook {
        path: "/bin/sh".to_owned(),
        args: ["sh", "-c", script].map(str::to_owned).to_vec(),
        env: vec!["NAME=driver.so".to_owned()],
    };
    let device = ContainerDevice {
        edits: Some(DeviceEdits {
            mounts: vec![mount],
            hooks: vec![hook],
        }),
        ..ContainerDevice::default()
    };
    let spec = ContainerSpec {
        devices: vec![device; 2],
        ..rig.shell("p", "cat /lib/driver.so")
    };
    rig.run(&spec).await;
    assert_eq!(rig.output(logs("p")).await, "driver\n");
}

pub async fn a_start_that_hangs_is_given_up(rig: &mut Rig) {
    let begun = rig.supervisor.path().join("begun");
    let hook = DeviceHook {
        path: "/bin/sh".to_owned(),
        args: ["sh", "-c", ": >$BEGUN; exec sleep 1000"]
            .map(str::to_owned)
            .to_vec(),
        env: vec![format!("BEGUN={}", begun.display())],
    };
    let mut spec = rig.shell("p", "true");
    spec.devices.push(ContainerDevice {
        edits: Some(DeviceEdits {
            mounts: Vec::new(),
            hooks: vec![hook],
        }),
        ..ContainerDevice::default()
    });
    rig.start(&spec).await;
    until("the hook runs", || begun.exists()).await;
    // The next agent does not wait for it.
    rig.connect().await;
    rig.clock.go_ahead(Duration::from_mins(2));
    let ended = rig.ended().await;
    assert!(ended.message.contains("did not start within"), "{ended:?}");
}
