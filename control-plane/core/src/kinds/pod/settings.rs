//! Which ConfigMaps, Secrets, tokens and claims a pod needs: its node hears of them from the servers.

use std::collections::{BTreeMap, BTreeSet};

use bosun_proto::core_v1::{
    Container, LocalObjectReference, Pod, PodSpec, ServiceAccount, ServiceAccountTokenProjection,
    VolumeSource,
};
use bosun_proto::volumes::claims_of;
use bosun_proto::{Key, Kind, Resource};

use super::{spec, token_volume};

/// The ConfigMaps and Secrets that the pod's environment, volumes and imagePullSecrets name, whether or not they
/// exist.
pub fn settings_named_by(pod: &Pod) -> BTreeSet<Key> {
    named_by(pod).into_keys().collect()
}

/// Those of [`settings_named_by`] without which the pod cannot start.
pub fn settings_needed_by(pod: &Pod) -> impl Iterator<Item = Key> + use<> {
    named_by(pod)
        .into_iter()
        .filter_map(|(key, is_needed)| is_needed.then_some(key))
}

fn named_by(pod: &Pod) -> BTreeMap<Key, bool> {
    let spec = spec(pod);
    let mut named = Named {
        namespace: &pod.metadata().namespace,
        keys: BTreeMap::new(),
    };
    for container in spec.init_containers.iter().chain(&spec.containers) {
        named.by_container(container);
    }
    for ephemeral in &spec.ephemeral_containers {
        named.by_container(&ephemeral.to_container());
    }
    for secret in &spec.image_pull_secrets {
        named.add_name(Kind::Secret, &secret.name, Some(true));
    }
    for source in token_volume::volumes_for_agent(spec).filter_map(|volume| volume.volume_source.as_ref()) {
        named.by_volume(source);
    }
    named.keys
}

/// The tokens in the projected volumes that the agent of a pod fills.
pub fn projected_tokens(spec: &PodSpec) -> impl Iterator<Item = &ServiceAccountTokenProjection> {
    let volumes = token_volume::volumes_for_agent(spec);
    let projected = volumes.filter_map(|volume| volume.volume_source.as_ref()?.projected.as_deref());
    let projections = projected.flat_map(|projected| &projected.sources);
    projections.filter_map(|projection| projection.service_account_token.as_ref())
}

/// The PersistentVolumeClaims of the pod's volumes, also of `ephemeral` ones, whether or not they exist.
pub fn claims_named_by(pod: &Pod) -> BTreeSet<Key> {
    let namespace = &pod.metadata().namespace;
    claims_of(pod)
        .map(|claim| Key::new(Kind::PersistentVolumeClaim, namespace, &claim.name))
        .collect()
}

/// The names of the PersistentVolumeClaims that a container mounts for writing. Claims of `ephemeral` volumes belong to one pod, and are
/// left out.
pub fn written_claims(spec: &PodSpec) -> impl Iterator<Item = &str> {
    spec.volumes.iter().filter_map(|volume| {
        let claim = volume.volume_source.as_ref()?.persistent_volume_claim.as_ref()?;
        let containers = spec.init_containers.iter().chain(&spec.containers);
        let mut mounts = containers.flat_map(|container| &container.volume_mounts);
        let is_written =
            !claim.read_only && mounts.any(|mount| mount.name == volume.name && !mount.read_only);
        is_written.then_some(claim.claim_name.as_str())
    })
}

/// Whether programs in the pod can use the API without further settings: the pod names a ServiceAccount, and neither of the two
/// forbids it. A pod with the token's volume keeps its token if the account changes, as in Kubernetes.
pub fn wants_api_access(spec: &PodSpec, account: Option<&ServiceAccount>) -> bool {
    let account = account.filter(|_| !token_volume::is_in(spec));
    let by_account = account.and_then(|account| account.automount_service_account_token);
    let is_wanted = spec.automount_service_account_token.or(by_account);
    !spec.service_account_name.is_empty() && is_wanted != Some(false)
}

struct Named<'a> {
    namespace: &'a str,
    /// With whether any reference is not optional.
    keys: BTreeMap<Key, bool>,
}

impl Named<'_> {
    fn by_container(&mut self, container: &Container) {
        for source in &container.env_from {
            if let Some(config_map) = &source.config_map_ref {
                self.add(
                    Kind::ConfigMap,
                    config_map.local_object_reference.as_ref(),
                    config_map.optional,
                );
            }
            if let Some(secret) = &source.secret_ref {
                self.add(
                    Kind::Secret,
                    secret.local_object_reference.as_ref(),
                    secret.optional,
                );
            }
        }
        for source in container
            .env
            .iter()
            .filter_map(|variable| variable.value_from.as_ref())
        {
            if let Some(config_map) = &source.config_map_key_ref {
                self.add(
                    Kind::ConfigMap,
                    config_map.local_object_reference.as_ref(),
                    config_map.optional,
                );
            }
            if let Some(secret) = &source.secret_key_ref {
                self.add(
                    Kind::Secret,
                    secret.local_object_reference.as_ref(),
                    secret.optional,
                );
            }
        }
    }

    fn by_volume(&mut self, source: &VolumeSource) {
        if let Some(config_map) = &source.config_map {
            self.add(
                Kind::ConfigMap,
                config_map.local_object_reference.as_ref(),
                config_map.optional,
            );
        }
        if let Some(secret) = &source.secret {
            self.add_name(Kind::Secret, &secret.secret_name, secret.optional);
        }
        let projections = source.projected.iter().flat_map(|projected| &projected.sources);
        for projection in projections {
            if let Some(config_map) = &projection.config_map {
                self.add(
                    Kind::ConfigMap,
                    config_map.local_object_reference.as_ref(),
                    config_map.optional,
                );
            }
            if let Some(secret) = &projection.secret {
                self.add(
                    Kind::Secret,
                    secret.local_object_reference.as_ref(),
                    secret.optional,
                );
            }
        }
    }

    fn add(&mut self, kind: Kind, reference: Option<&LocalObjectReference>, optional: Option<bool>) {
        if let Some(reference) = reference {
            self.add_name(kind, &reference.name, optional);
        }
    }

    fn add_name(&mut self, kind: Kind, name: &str, optional: Option<bool>) {
        if !name.is_empty() {
            *self.keys.entry(Key::new(kind, self.namespace, name)).or_default() |= optional != Some(true);
        }
    }
}
