//! Deletes the claim that Jobs use now and then, and creates it again under its name, as somebody does who wants to
//! begin with an empty volume.

use std::time::Duration;

use bosun_client::Client;
use bosun_host::Host;
use bosun_proto::meta_v1::{DeleteOptions, Preconditions};
use bosun_proto::{Key, Kind, Object};
use tokio::time::sleep;

use super::manifests;
use super::operator::{ANSWER_MAX, create, until_done};
use crate::evidence::Evidence;
use crate::settings::SAFETY;
use crate::world::elapsed;

/// How long a claim exists before it is deleted, at least and at most, in milliseconds.
const LASTS: (u64, u64) = (500, 3_000);
/// The pause between two attempts to create a claim whose name is still taken.
const PAUSE: Duration = Duration::from_millis(250);

/// Does so until things stop going wrong. A claim is left at the end, because Jobs may wait for it.
pub(super) async fn renew_claim(host: &Host, evidence: &Evidence) {
    // The servers create the default class only while there is no other one.
    let class = &Key::new(Kind::StorageClass, "", manifests::DEFAULT_CLASS);
    until_done(host, ANSWER_MAX, |client| async move { client.get(class).await }).await;
    create(host, &manifests::retaining_class()).await;
    let below = |limit: u64| host.entropy.next_u64() % limit;
    let mut claim = create(host, &manifests::claim(None)).await;
    while elapsed() < SAFETY {
        let (least, most) = LASTS;
        sleep(Duration::from_millis(least + below(most - least))).await;
        delete(host, &claim, evidence).await;
        let class = (below(3) == 0).then_some(manifests::RETAINING_CLASS);
        claim = create_again(host, &claim, &manifests::claim(class)).await;
    }
}

async fn delete(host: &Host, claim: &Object, evidence: &Evidence) {
    let (key, uid) = (&claim.key(), &claim.metadata().uid);
    // Before the request: its answer may come after the deletion.
    evidence.notes().deleted_claims.insert(uid.clone(), elapsed());
    // A request that arrives late must not delete the next claim.
    let this_one = Preconditions {
        uid: Some(uid.clone()),
        ..Preconditions::default()
    };
    let options = &DeleteOptions {
        preconditions: Some(this_one),
        ..DeleteOptions::default()
    };
    let delete = |client: Client| async move {
        match client.delete(key, options.clone()).await {
            // The answer to an earlier attempt was lost.
            Err(error) if error.is_not_found() => Ok(()),
            deleted => deleted.map(drop),
        }
    };
    until_done(host, ANSWER_MAX, delete).await;
}

/// Creates a claim as soon as the old one has left its name, which is when the pods that use it have finished.
async fn create_again(host: &Host, old: &Object, new: &Object) -> Object {
    loop {
        let found = create(host, new).await;
        if found.metadata().uid != old.metadata().uid {
            return found;
        }
        sleep(PAUSE).await;
    }
}
