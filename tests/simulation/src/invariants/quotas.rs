//! The namespace with a quota never has more unfinished pods than the quota allows. This counts the pods that watches have shown, and
//! trusts no sum of the servers.

use std::collections::BTreeMap;

use bosun_core::kinds::pod;
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;

use crate::evidence::{Evidence, Notes};
use crate::workload::quota::{NAMESPACE, PODS_MAX};

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    // By uid: the first and the last version at which the pod was seen unfinished. Watches have gaps, so it may have lived longer.
    let mut spans = BTreeMap::<&str, (u64, u64)>::new();
    for seen in &notes.seen {
        if let Some(found) = Pod::from_object(&seen.object)
            && found.metadata().namespace == NAMESPACE
            && !pod::is_finished(found)
        {
            let span = spans
                .entry(&found.metadata().uid)
                .or_insert((seen.version, seen.version));
            *span = (span.0.min(seen.version), span.1.max(seen.version));
        }
    }
    for (version, _) in spans.values() {
        let pods = spans
            .values()
            .filter(|(first, last)| (first..=last).contains(&version))
            .count();
        if pods > PODS_MAX {
            return Err(format!(
                "{NAMESPACE} has {pods} unfinished pods at version {version}, and a quota of {PODS_MAX}"
            ));
        }
    }
    Ok(())
}
