//! Writes the messages and gRPC services of all packages, with prost and tonic. In Kubernetes messages, large parts become types that
//! copies share (`proto/src/shared.rs`).

use std::error::Error;
use std::fs;
use std::path::Path;

use prost_types::FileDescriptorSet;

use super::{TIMES, json};

/// Single fields that are shared, as prost's paths. The first four are the same in most versions of an object and in many pods. The
/// others are large and mostly absent, and would otherwise take their full size in every object. A path that ends at a message means
/// all of its fields. With the last one, requests, answers and log entries point to their objects, instead of having a copy and
/// the size of the largest kind.
const SHARED: [&str; 18] = [
    ".k8s.io.api.batch.v1.Job.spec",
    ".k8s.io.api.batch.v1.JobTemplateSpec.spec",
    ".k8s.io.api.core.v1.Pod.spec",
    ".k8s.io.api.core.v1.PodTemplateSpec.spec",
    ".k8s.io.api.core.v1.VolumeSource",
    ".k8s.io.api.core.v1.EnvVar.value_from",
    ".k8s.io.api.core.v1.PodSpec.affinity",
    ".k8s.io.api.core.v1.PodSpec.dns_config",
    ".k8s.io.api.core.v1.PodStatus.extended_resource_claim_status",
    ".k8s.io.api.core.v1.PodStatus.usage",
    ".k8s.io.api.core.v1.ContainerStatus.last_state",
    ".k8s.io.api.core.v1.Event.related",
    "security_context",
    "liveness_probe",
    "readiness_probe",
    "startup_probe",
    "lifecycle",
    ".bosun.api.v1.Object",
];

/// Maps of texts that are shared, by the names of their fields.
const SHARED_TEXTS: [&str; 2] = ["labels", "annotations"];

/// Lists that are shared, by the names of their fields and messages. A pod's owner is the same in all of its versions. Assigning the pod
/// to a node copies its spec, but not the containers and tolerations in it.
const SHARED_LISTS: [(&str, &str); 3] = [
    ("owner_references", "OwnerReference"),
    ("containers", "Container"),
    ("tolerations", "Toleration"),
];

/// Writes a file for each package into `folder`, and `packages.rs`, which includes them as a tree of modules.
pub(crate) fn write(folder: &Path, files: FileDescriptorSet) -> Result<(), Box<dyn Error>> {
    let mut prost = tonic_prost_build::Config::new();
    prost.btree_map(["."]).bytes(["."]).include_file("packages.rs");
    prost.enable_type_names();
    // Written by hand, in proto/src/secret.rs.
    prost.skip_debug([
        ".k8s.io.api.core.v1.Secret",
        ".bosun.api.v1.InvitationProof",
        ".bosun.api.v1.DataKey",
        ".bosun.api.v1.BackupPart",
        ".bosun.log.v1.BackupHead",
        ".bosun.node.v1.CsiVolume",
        ".bosun.node.v1.ProjectedToken",
    ]);
    for path in SHARED {
        prost.boxed(path);
    }
    for time in TIMES {
        prost.type_attribute(time, "#[derive(PartialOrd, Ord)]");
    }
    tonic_prost_build::configure()
        .out_dir(folder)
        .server_mod_attribute(".", "#[cfg(feature = \"grpc\")]")
        .client_mod_attribute(".", "#[cfg(feature = \"grpc\")]")
        .codec_path("crate::codec::SmallBufferCodec")
        .compile_fds_with_config(with_rust_names(files), prost)?;
    use_shared_types(folder)
}

/// Gives the fields listed above types that copies share. prost has no option for such
/// types. At best it puts a single field into a `Box`, which is replaced here.
fn use_shared_types(folder: &Path) -> Result<(), Box<dyn Error>> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_kubernetes = name.starts_with(json::PREFIX) && name.ends_with(".rs");
        if !is_kubernetes && name != "bosun.api.v1.rs" {
            continue;
        }
        let code = fs::read_to_string(&path)?;
        let mut code = code.replace("::prost::alloc::boxed::Box<", "crate::shared::Shared<");
        if is_kubernetes {
            for field in SHARED_TEXTS {
                share_texts(&mut code, field);
            }
            for (field, message) in SHARED_LISTS {
                let list = |of: &str| format!("pub {field}: {of}<{message}>,");
                code = code.replace(
                    &list("::prost::alloc::vec::Vec"),
                    &list("crate::shared::SharedList"),
                );
            }
        }
        fs::write(&path, code)?;
    }
    Ok(())
}

/// Renames the fields as prost is to name them in Rust. Only prost gets this copy.
fn with_rust_names(mut files: FileDescriptorSet) -> FileDescriptorSet {
    let messages = files.file.iter_mut().flat_map(|file| &mut file.message_type);
    for field in messages.flat_map(|message| &mut message.field) {
        field.name = field.name.as_deref().map(json::snake_case);
    }
    files
}

/// Replaces the type of every map with this field name.
fn share_texts(code: &mut String, field: &str) {
    let map = format!("pub {field}: ::prost::alloc::collections::BTreeMap<");
    while let Some(begin) = code.find(&map) {
        let length = code[begin..].find(">,").expect("a type ends");
        let shared = format!("pub {field}: crate::shared::SharedTexts,");
        code.replace_range(begin..begin + length + 2, &shared);
    }
}
