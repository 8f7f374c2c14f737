//! The table of all controllers.

use crate::controller::Controller;
use crate::{
    attach_detach, autoscaler, backup_secrets, cron_job, daemon_set, deployment, disruption_budget,
    endpoints, ephemeral_volumes, garbage_collection, images, job, load_balancer, namespace, node_lifecycle,
    notifications, object_limit, persistent_volume, pod_cidr, replica_set, resource_quota, restored_claims,
    spare_volumes, stateful_set, taint_eviction, ttl, volume_holders, volume_swap, webhook_backends,
};

/// All controllers.
pub static CONTROLLERS: &[&dyn Controller] = &[
    &attach_detach::AttachDetachController,
    &autoscaler::AutoscalerController,
    &backup_secrets::BackupSecretController,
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
    &restored_claims::RestoredClaimController,
    &spare_volumes::SpareVolumeController,
    &stateful_set::StatefulSetController,
    &taint_eviction::TaintEvictionController,
    &ttl::TtlController,
    &volume_holders::VolumeHolderController,
    &volume_swap::VolumeSwapController,
    &webhook_backends::WebhookBackendController,
    &object_limit::EVENTS,
];
