//! Deletes the claim that Jobs use now and then, and creates it again under its name, as somebody does who wants to
//! begin with an empty volume.

use std::time::Duration;

use bosun_core::volumes::bin;
use bosun_proto::core_v1::PersistentVolume;
use bosun_proto::meta_v1::{DeleteOptions, Preconditions};
use bosun_proto::{Key, Kind, Object};
use tokio::time::sleep;

use super::manifests;
use super::operator::Operator;
use crate::world::elapsed;

/// How long a claim exists before it is deleted, at least and at most, in milliseconds.
const LASTS: (u64, u64) = (500, 3_000);
/// The pause between two attempts to create a claim whose name is still taken.
const PAUSE: Duration = Duration::from_millis(250);

/// Does so until things stop going wrong. A claim is left at the end, because Jobs may wait for it.
pub(super) async fn renew_claim(operator: &Operator) {
    // The servers create the default class only while there is no other one.
    let class = &Key::new(Kind::StorageClass, "", manifests::DEFAULT_CLASS);
    operator
        .until_done(|client| async move { client.get(class).await })
        .await;
    operator.create(&manifests::retaining_class()).await;
    let below = |limit: u64| operator.host.entropy.next_u64() % limit;
    let mut claim = operator.create(&manifests::claim(None)).await;
    while elapsed() < operator.shape().faults_end {
        let (least, most) = LASTS;
        sleep(Duration::from_millis(least + below(most - least))).await;
        delete(operator, &claim).await;
        let class = (below(3) == 0).then_some(manifests::RETAINING_CLASS);
        let volume = Key::new(
            Kind::PersistentVolume,
            "",
            format!("pvc-{}", claim.metadata().uid),
        );
        claim = create_again(operator, &claim, &manifests::claim(class)).await;
        if below(3) > 0 {
            erase(operator, &volume).await;
        }
    }
}

/// Takes a volume out of the bin, as `bosun volume erase` does.
async fn erase(operator: &Operator, key: &Key) {
    let found = operator.client(0).get_as::<PersistentVolume>("", &key.name).await;
    if found.is_ok_and(|volume| bin::kept_until(&volume).is_some()) {
        operator.delete(key, &DeleteOptions::default()).await;
    }
}

async fn delete(operator: &Operator, claim: &Object) {
    let (key, uid) = (&claim.key(), &claim.metadata().uid);
    // Before the request: its answer may come after the deletion.
    operator
        .evidence
        .notes()
        .deleted_claims
        .insert(uid.clone(), elapsed());
    // A request that arrives late must not delete the next claim.
    let this_one = Preconditions {
        uid: Some(uid.clone()),
        ..Preconditions::default()
    };
    let options = &DeleteOptions {
        preconditions: Some(this_one),
        ..DeleteOptions::default()
    };
    operator.delete(key, options).await;
}

/// Creates a claim as soon as the old one has left its name, which is when the pods that use it have finished.
async fn create_again(operator: &Operator, old: &Object, new: &Object) -> Object {
    loop {
        let found = operator.create(new).await;
        if found.metadata().uid != old.metadata().uid {
            return found;
        }
        sleep(PAUSE).await;
    }
}
