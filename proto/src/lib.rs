//! The one schema of Bosun: Kubernetes kinds, client and node services, log records.
//!
//! `generator/` writes the messages into `src/generated/`, from the files below `proto/` and `internal/`; each package is a module here. The same types
//! serve gRPC and storage (prost), Kubernetes JSON ([`json`]) and kubectl's binary bodies.

pub mod absent_kinds;
mod backoff;
#[cfg(feature = "grpc")]
mod codec;
mod command;
pub mod custom;
mod encoding;
mod ephemeral_containers;
pub mod images;
pub mod json;
pub mod key;
pub mod kind;
mod kinds;
pub mod minimum_version;
pub mod network;
pub mod node_loss;
pub mod object;
pub mod output_gap;
pub mod pod_runtime;
pub mod request_size;
pub mod retained_logs;
pub mod scalars;
pub mod schema;
mod secret;
pub mod selector;
pub mod shared;
mod sidecar;
#[cfg(feature = "spdy")]
pub mod spdy;
pub mod sysctls;
pub mod times;
pub mod volumes;

pub use backoff::Backoff;
pub use ephemeral_containers::RUNS_EPHEMERAL_CONTAINERS;
pub use json::SchemaError;
pub use key::{Key, Name};
pub use kind::{Kind, KindInfo};
pub use object::{Object, Resource};
pub use scalars::{IntOrString, MicroTime, Quantity, Time};
pub use shared::{Shared, SharedList, SharedTexts};

/// The release of Kubernetes that servers and nodes report as their version, major and minor. Clients compare it with
/// their own. It is the release of the schema and the conformance tests.
pub const KUBERNETES_RELEASE: (&str, &str) = ("1", "37");

/// Part of `status.declaredFeatures` of a node that isolates pods: a container engine enforces their securityContext, and
/// each pod has a network of its own. Only such nodes get pods of namespaces with a Pod Security level.
pub const POD_ISOLATION: &str = "bosun.dev/pod-isolation";

/// The descriptors of the public packages, with their comments, and of the other services of a server.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!("generated/descriptors.bin");

/// What prost and tonic wrote: the tree of packages.
#[allow(
    clippy::all,
    clippy::pedantic,
    missing_docs,
    rustdoc::all,
    unreachable_pub,
    unused_qualifications,
    reason = "generated code"
)]
mod generated {
    include!("generated/packages.rs");
}

/// Kubernetes JSON for the generated messages.
#[allow(
    clippy::all,
    clippy::pedantic,
    unused_variables,
    unreachable_code,
    reason = "generated code"
)]
mod generated_json {
    use crate::json::{Read, ReadJson};
    use serde::ser::SerializeMap;
    use serde_json::Value;
    include!("generated/json.rs");
}

/// The table of [`schema`].
#[allow(clippy::all, clippy::pedantic, reason = "generated code")]
mod generated_schema {
    use crate::schema::{Field, Merging, Message, PLAIN, Shape, Value};
    include!("generated/schema.rs");
}

/// The messages of Kubernetes by API group and version, as in `proto/proto/k8s/io/api/`: `k8s::batch::v1::Job`. Groups that are used in
/// many places have a short name below.
pub use generated::k8s::io::api as k8s;

pub use k8s::access::v1 as access_v1;
pub use k8s::admissionregistration::v1 as admissionregistration_v1;
pub use k8s::apiextensions::v1 as apiextensions_v1;
pub use k8s::apiregistration::v1 as apiregistration_v1;
pub use k8s::apps::v1 as apps_v1;
pub use k8s::authentication::v1 as authentication_v1;
pub use k8s::authorization::v1 as authorization_v1;
pub use k8s::autoscaling::v1 as autoscaling_v1;
pub use k8s::autoscaling::v2 as autoscaling_v2;
pub use k8s::batch::v1 as batch_v1;
pub use k8s::coordination::v1 as coordination_v1;
pub use k8s::core::v1 as core_v1;
pub use k8s::custom::v1 as custom_v1;
pub use k8s::discovery::v1 as discovery_v1;
pub use k8s::events::v1 as events_v1;
pub use k8s::images::v1 as images_v1;
pub use k8s::networking::v1 as networking_v1;
pub use k8s::node::v1 as node_v1;
pub use k8s::notifications::v1 as notifications_v1;
pub use k8s::policy::v1 as policy_v1;
pub use k8s::previews::v1 as previews_v1;
pub use k8s::rbac::v1 as rbac_v1;
pub use k8s::records::v1 as records_v1;
pub use k8s::scheduling::v1 as scheduling_v1;
pub use k8s::storage::v1 as storage_v1;

/// `k8s.io.apimachinery.pkg.apis.meta.v1`: ObjectMeta, LabelSelector, Status and other things all kinds use.
pub mod meta_v1 {
    pub use crate::generated::k8s::io::apimachinery::pkg::apis::meta::v1::*;
}

/// `k8s.io.apimachinery.pkg.util.intstr`.
pub mod intstr {
    pub use crate::generated::k8s::io::apimachinery::pkg::util::intstr::*;
}

/// `k8s.io.apimachinery.pkg.api.resource`.
pub mod resource {
    pub use crate::generated::k8s::io::apimachinery::pkg::api::resource::*;
}

/// `k8s.io.apimachinery.pkg.runtime`: the envelope of kubectl's binary bodies.
pub mod runtime {
    pub use crate::generated::k8s::io::apimachinery::pkg::runtime::*;
}

/// `openapi.v2`: the binary form of OpenAPI documents.
pub mod openapi_v2 {
    pub use crate::generated::openapi::v2::*;
}

/// `bosun.api.v1`: the gRPC services for clients.
pub mod api {
    pub use crate::generated::bosun::api::v1::*;
}

/// `bosun.cursor.v1`: what is in the cursors of the Jobs service.
pub mod cursor {
    pub use crate::generated::bosun::cursor::v1::*;
}

/// `bosun.node.v1`: what node agents and servers say to each other.
pub mod node {
    pub use crate::generated::bosun::node::v1::*;
}

/// `bosun.supervisor.v1`: what an agent and the supervisor of its containers say to each other.
pub mod supervisor {
    pub use crate::generated::bosun::supervisor::v1::*;
}

/// `runtime.v1`: what agents say to container engines by the container runtime interface of Kubernetes.
pub mod cri {
    pub use crate::generated::runtime::v1::*;
}

/// `containerd.services.tasks.v1`: containerd's own interface, for what CRI lacks.
pub mod containerd {
    pub use crate::generated::containerd::services::tasks::v1::*;
}

/// `csi.v1` and `pluginregistration`: what agents say to CSI drivers and their registrars.
pub mod csi {
    pub use crate::generated::csi::v1::*;
    pub use crate::generated::pluginregistration::*;
}

/// `bosun.log.v1`: what the raft log and the snapshots hold.
pub mod log {
    pub use crate::generated::bosun::log::v1::*;
}

/// `bosun.raft.v1`: what servers say to each other.
pub mod raft {
    pub use crate::generated::bosun::raft::v1::*;
}
