//! The controllers: each brings the objects of a kind closer to their spec.
//!
//! A controller is a pure function of a snapshot and a time. It never calls another one, never waits and never reads
//! a clock. To add one, put it into the table [`CONTROLLERS`].

mod attach_detach;
mod attempt;
pub mod autoscaler;
mod availability;
mod backup_conversion;
mod controller;
pub mod cron_job;
pub mod daemon_set;
pub mod deployment;
pub mod disruption_budget;
mod early_failure;
mod endpoints;
mod ephemeral_volumes;
pub mod garbage_collection;
mod images;
pub mod job;
mod load_balancer;
pub mod namespace;
pub mod node_lifecycle;
pub mod notifications;
pub mod object_limit;
mod ownership;
pub mod persistent_volume;
mod pod_changes;
mod pod_cidr;
mod pod_names;
pub mod queue;
pub mod replica_set;
mod resource_quota;
mod revisions;
pub mod stateful_set;
pub mod taint_eviction;
pub mod ttl;
mod volume_holders;
pub mod volume_swap;
pub mod waiting_limit;
pub mod webhook_backends;

pub use controller::Controller;

/// All controllers.
pub static CONTROLLERS: &[&dyn Controller] = &[
    &attach_detach::AttachDetachController,
    &autoscaler::AutoscalerController,
    &backup_conversion::BackupConversionController,
    &cron_job::CronJobController,
    &daemon_set::DaemonSetController,
    &deployment::DeploymentController,
    &disruption_budget::DisruptionBudgetController,
    &endpoints::EndpointsController,
    &ephemeral_volumes::EphemeralVolumeController,
    &garbage_collection::GarbageCollectionController,
    &images::LoadedImageController,
    &images::PrefetchController,
    &images::PullSecretController,
    &job::JobController,
    &load_balancer::LoadBalancerController,
    &namespace::NamespaceController,
    &node_lifecycle::NodeLifecycleController,
    &object_limit::FINISHED_PODS,
    &notifications::NotificationController,
    &persistent_volume::PersistentVolumeController,
    &pod_cidr::PodCidrController,
    &replica_set::REPLICA_SETS,
    &replica_set::REPLICATION_CONTROLLERS,
    &resource_quota::ResourceQuotaController,
    &stateful_set::StatefulSetController,
    &taint_eviction::TaintEvictionController,
    &ttl::TtlController,
    &volume_holders::VolumeHolderController,
    &volume_swap::VolumeSwapController,
    &webhook_backends::WebhookBackendController,
    &object_limit::EVENTS,
];
