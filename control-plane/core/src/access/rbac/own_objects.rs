//! What everybody may do with the objects that describe themselves, without any role.

use bosun_proto::access_v1::User;
use bosun_proto::rbac_v1::PolicyRule;
use bosun_proto::{Kind, Resource};

use super::Subject;
use crate::state::Snapshot;

/// People may see their User, and may see and delete their keys. So `bosun logout` works, and a lost laptop is locked out at once.
pub(super) fn own_rules(snapshot: &Snapshot, subject: &Subject) -> Vec<PolicyRule> {
    let Some(user) = snapshot.find::<User>("", &subject.name) else {
        return Vec::new();
    };
    let keys = snapshot.dependents(&user.metadata().uid);
    let keys = keys.filter(|object| object.kind() == Kind::Credential);
    let keys = keys.map(|key| key.metadata().name.clone()).collect();
    let rules = [
        rule(Kind::User, &["get"], vec![subject.name.clone()]),
        rule(Kind::Credential, &["get", "delete"], keys),
    ];
    // A rule without names would be for all objects.
    let rules = rules.into_iter().filter(|rule| !rule.resource_names.is_empty());
    rules.collect()
}

fn rule(kind: Kind, verbs: &[&str], names: Vec<String>) -> PolicyRule {
    PolicyRule {
        verbs: verbs.iter().map(|&verb| verb.to_owned()).collect(),
        api_groups: vec![kind.info().group.to_owned()],
        resources: vec![kind.info().plural.to_owned()],
        resource_names: names,
        ..PolicyRule::default()
    }
}
