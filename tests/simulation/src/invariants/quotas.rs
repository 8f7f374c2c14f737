//! A namespace with a quota never has more unfinished pods than the quota allows. This counts the pods that watches have shown, and
//! trusts no sum of the servers.

use std::collections::BTreeMap;

use bosun_core::kinds::pod;
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;

use crate::evidence::{Evidence, Notes};
use crate::shape::Feature;
use crate::workload::quota::{NAMESPACE, PODS_MAX};
use crate::workload::teams;

pub(super) fn check(evidence: &Evidence, notes: &Notes) -> Result<(), String> {
    if evidence.shape.has(Feature::Quotas) {
        check_namespace(NAMESPACE, notes)?;
        check_namespace(teams::LIMITED, notes)?;
    }
    Ok(())
}

fn check_namespace(namespace: &str, notes: &Notes) -> Result<(), String> {
    // By uid: the first and the last version at which the pod was seen unfinished. Watches have gaps, so it may have lived longer.
    let mut spans = BTreeMap::<&str, (u64, u64)>::new();
    for seen in &notes.seen {
        if let Some(found) = Pod::from_object(&seen.object)
            && found.metadata().namespace == namespace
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
                "{namespace} has {pods} unfinished pods at version {version}, and a quota of {PODS_MAX}"
            ));
        }
    }
    Ok(())
}
