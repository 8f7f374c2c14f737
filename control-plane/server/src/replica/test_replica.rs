//! For tests: a replica that leads a cluster of one, and what is in its state.

use std::path::Path;

use bosun_core::kinds::controller_reference;
use bosun_core::state::{ENTRY_FORMAT, Outcome, Write};
use bosun_host::{Host, KeyDigest};
use bosun_proto::Resource;
use bosun_proto::access_v1::Credential;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_raft::{RaftSettings, ServerAddress};

use super::Replica;

/// A replica that leads.
pub(crate) async fn leading(host: &Host) -> Replica {
    let server = ServerAddress {
        entry_format: ENTRY_FORMAT,
        ..ServerAddress::default()
    };
    let settings = RaftSettings::single(1, server, Path::new("/leading"));
    let replica = Replica::start(settings, host).await.unwrap();
    let mut leadership = replica.leadership();
    assert!(leadership.wait_for(|seen| seen.leader).await.is_ok());
    replica
}

/// Carries out a transaction.
pub(crate) async fn write(replica: &Replica, writes: Vec<Write>) {
    let written = replica.propose(writes).await;
    assert!(matches!(written, Ok(Outcome::Applied(_))), "{written:?}");
}

/// Creates a User or a Node of this name, and lets it in with this key.
pub(crate) async fn let_in<R: Resource>(replica: &Replica, name: &str, key: KeyDigest) {
    let named = |name: String| ObjectMeta {
        uid: name.clone(),
        name,
        ..ObjectMeta::default()
    };
    let mut owner = R::default();
    *owner.metadata_mut() = named(name.to_owned());
    let credential = Credential {
        metadata: Some(ObjectMeta {
            owner_references: vec![controller_reference(R::KIND, owner.metadata())].into(),
            ..named(key.to_string())
        }),
        ..Credential::default()
    };
    let writes = vec![Write::Create(owner.into()), Write::Create(credential.into())];
    write(replica, writes).await;
}
