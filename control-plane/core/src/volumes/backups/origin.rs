//! Where a snapshot of a claim comes from, and the tags in which restic keeps that.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bosun_proto::Resource;
use bosun_proto::core_v1::PersistentVolumeClaim;
use bosun_proto::meta_v1::ObjectMeta;

use crate::kinds::persistent_volume_claim;

const LINE: &str = "line=";
const LIVE: &str = "live";
const CLAIM: &str = "claim=";
const GENERATION: &str = "generation=";
/// Annotations with these beginnings describe a binding or an apply, and not the claim.
const OTHER_ANNOTATIONS: [&str; 5] = [
    "bosun.dev/",
    "kubectl.kubernetes.io/",
    "pv.kubernetes.io/",
    "volume.beta.kubernetes.io/storage-provisioner",
    "volume.kubernetes.io/",
];
/// The labels may take so many bytes, and so may the annotations. All tags are one argument of restic, which Linux limits to 128 KiB.
const METADATA_BYTES_MAX: usize = 16 << 10;

/// A stored snapshot may have none of it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Origin {
    /// The id of the cluster's [line](crate::volumes::lines).
    pub line: Option<String>,
    /// The files could change while they were read.
    pub is_live: bool,
    /// The claim, with what its manifest may have, and its uid and creation time.
    pub claim: Option<PersistentVolumeClaim>,
    /// The [generation](crate::volumes::generations::among_claims) of the data.
    pub generation: Option<u64>,
}

impl Origin {
    /// Reads the tags of a snapshot.
    pub fn of_tags(tags: &[String]) -> Self {
        let value = |name: &str| tags.iter().find_map(|tag| tag.strip_prefix(name));
        let claim = value(CLAIM).and_then(|text| URL_SAFE_NO_PAD.decode(text).ok());
        Self {
            line: value(LINE).map(str::to_owned),
            is_live: tags.iter().any(|tag| tag == LIVE),
            generation: value(GENERATION).and_then(|number| number.parse().ok()),
            claim: claim.and_then(|json| serde_json::from_slice(&json).ok()),
        }
    }

    /// The tags for a snapshot.
    pub fn tags(&self) -> Vec<String> {
        let mut tags = Vec::from_iter(self.line.as_deref().map(line_tag));
        tags.extend(self.is_live.then(|| LIVE.to_owned()));
        tags.extend(self.generation.map(|number| format!("{GENERATION}{number}")));
        if let Some(claim) = &self.claim {
            let json = serde_json::to_vec(&without_binding(claim)).expect("objects are JSON");
            tags.extend([
                format!("{CLAIM}{}", URL_SAFE_NO_PAD.encode(json)),
                size_tags(claim),
            ]);
        }
        tags
    }
}

/// The tag of all snapshots of a line.
pub fn line_tag(line: &str) -> String {
    format!("{LINE}{line}")
}

/// The tags with the size and the access modes of a claim, separated by a comma.
pub fn size_tags(claim: &PersistentVolumeClaim) -> String {
    let size = persistent_volume_claim::requested(claim)
        .cloned()
        .unwrap_or_default();
    format!(
        "size={size},modes={}",
        persistent_volume_claim::spec(claim).access_modes.join("+")
    )
}

/// What the claim's manifest may have, and its uid and creation time.
pub(in crate::volumes) fn without_binding(claim: &PersistentVolumeClaim) -> PersistentVolumeClaim {
    let metadata = claim.metadata();
    let is_own =
        |(name, _): &(&String, &String)| !OTHER_ANNOTATIONS.iter().any(|start| name.starts_with(start));
    let mut spec = persistent_volume_claim::spec(claim).clone();
    spec.volume_name.clear();
    PersistentVolumeClaim {
        metadata: Some(ObjectMeta {
            uid: metadata.uid.clone(),
            creation_timestamp: metadata.creation_timestamp,
            labels: fitting(metadata.labels.iter()).collect(),
            annotations: fitting(metadata.annotations.iter().filter(is_own)).collect(),
            ..ObjectMeta::default()
        }),
        spec: Some(spec),
        status: None,
    }
}

/// Leaves out each entry that does not fit into [`METADATA_BYTES_MAX`].
fn fitting<'a>(
    entries: impl Iterator<Item = (&'a String, &'a String)>,
) -> impl Iterator<Item = (String, String)> {
    let mut left = METADATA_BYTES_MAX;
    entries.filter_map(move |(name, value)| {
        left = left.checked_sub(name.len() + value.len())?;
        Some((name.clone(), value.clone()))
    })
}
