//! The volumes of PersistentVolumeClaims for an agent: of the claims that pods of its node name, and no others.

use std::collections::{BTreeMap, BTreeSet};

use bosun_core::kinds::{persistent_volume_claim, pod};
use bosun_core::state::Snapshot;
use bosun_core::volumes::{clones, csi, directory_owner, generations, maintenance};
use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim};
use bosun_proto::node::{ClaimedVolume, Settings};
use bosun_proto::{Key, Kind};

/// The claims that were sent in a session.
#[derive(Debug, Default)]
pub(super) struct SentVolumes(BTreeMap<Key, Sent>);

/// What was sent of a claim.
#[derive(Debug, PartialEq, Eq)]
struct Sent {
    /// The version of the claim; 0 if it does not exist.
    claim_version: u64,
    /// Its volume, if it names one, and the version of that.
    volume: Option<(Key, u64)>,
    /// The other objects that a CSI volume or a clone depends on, with their versions.
    inputs: Vec<(Key, u64)>,
    /// Why no container may start with the volume.
    obstacle: Option<String>,
}

impl SentVolumes {
    /// The objects of which the agent has to get every version.
    pub(super) fn objects(&self) -> impl Iterator<Item = &Key> {
        let volumes = self.0.values().filter_map(|sent| sent.volume.as_ref());
        let inputs = self.0.values().flat_map(|sent| &sent.inputs);
        self.0.keys().chain(volumes.chain(inputs).map(|(key, _)| key))
    }

    /// The claims that the node's pods name and that the agent does not have as they are. Marks them as sent.
    pub(super) fn unsent(&mut self, snapshot: &Snapshot, node: &str) -> Option<Settings> {
        let pods = snapshot.pods_on(node).filter(|pod| !pod::is_finished(pod));
        let named: BTreeSet<Key> = pods.flat_map(|pod| pod::claims_named_by(pod)).collect();
        self.0.retain(|key, _| named.contains(key));
        let mut claimed_volumes = Vec::new();
        for key in named {
            let claim = snapshot.find_key::<PersistentVolumeClaim>(&key);
            let name = claim.map_or("", |claim| &persistent_volume_claim::spec(claim).volume_name);
            let volume = (!name.is_empty()).then(|| Key::new(Kind::PersistentVolume, "", name));
            let stored = snapshot.find::<PersistentVolume>("", name);
            let inputs = stored.into_iter().flat_map(|stored| {
                csi::inputs(snapshot, stored, node)
                    .into_iter()
                    .chain(clones::pending_source(stored))
            });
            let with_version = |key: Key| {
                let version = snapshot.version_of(&key);
                (key, version)
            };
            let sent = Sent {
                claim_version: snapshot.version_of(&key),
                volume: volume.map(with_version),
                inputs: inputs.map(with_version).collect(),
                obstacle: claim
                    .zip(stored)
                    .and_then(|(claim, stored)| generations::obstacle(snapshot, claim, stored)),
            };
            if self.0.get(&key) != Some(&sent) {
                // A directory that a newer generation stops gets its mark at once, because no pod uses it before the adoption.
                let is_outdated = stored.is_some_and(|stored| generations::newer(stored).is_some());
                let claim = claim.filter(|claim| {
                    persistent_volume_claim::is_bound(claim) && (sent.obstacle.is_none() || is_outdated)
                });
                claimed_volumes.push(ClaimedVolume {
                    obstacle: sent.obstacle.clone().unwrap_or_default(),
                    ..claimed_volume(snapshot, &key, claim.map(AsRef::as_ref), node)
                });
                self.0.insert(key, sent);
            }
        }
        (!claimed_volumes.is_empty()).then(|| Settings {
            claimed_volumes,
            ..Settings::default()
        })
    }
}

fn claimed_volume(
    snapshot: &Snapshot,
    key: &Key,
    claim: Option<&PersistentVolumeClaim>,
    node: &str,
) -> ClaimedVolume {
    let volume = claim.and_then(|claim| {
        let name = &persistent_volume_claim::spec(claim).volume_name;
        snapshot.find::<PersistentVolume>("", name)
    });
    ClaimedVolume {
        namespace: key.namespace.to_string(),
        claim: key.name.to_string(),
        claim_uid: volume.map_or_else(String::new, |volume| directory_owner(volume).to_owned()),
        volume: volume.map(|volume| volume.as_ref().clone()),
        clone_order: claim
            .zip(volume)
            .and_then(|(claim, volume)| clones::order(claim, volume)),
        csi: claim
            .zip(volume)
            .and_then(|(claim, volume)| csi::for_agent(snapshot, claim, volume, node)),
        is_for_many_nodes: claim.is_some_and(|claim| !persistent_volume_claim::has_single_writer(claim)),
        generation: volume.map_or(0, |volume| generations::of(volume)),
        obstacle: String::new(),
        is_leaving: claim.is_some_and(|claim| maintenance::condition(claim).is_some())
            || volume.is_some_and(|volume| generations::newer(volume).is_some()),
    }
}
