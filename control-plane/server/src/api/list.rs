//! Lists: a page of one snapshot, filtered.

use bosun_core::access::rbac::AccessRequest;
use bosun_core::kinds;
use bosun_core::refusal::Refusal;
use bosun_core::state::Snapshot;
use bosun_proto::selector::{FieldSelector, LabelSelector};
use bosun_proto::{Key, Kind, Object};

use super::custom_versions::CustomVersion;
use super::operations::Operations;
use crate::shared_value::SharedValue;

/// A selection by content looks at this many custom objects at once, even for a smaller page. Each step may call a conversion webhook.
const SCANNED_AT_ONCE_MIN: usize = 500;

/// Which objects a request selects.
#[derive(Clone, Debug)]
pub(crate) struct Selection {
    /// Of this kind.
    pub(crate) kind: Kind,
    /// Of this namespace; `None` for all.
    pub(crate) namespace: Option<String>,
    labels: LabelSelector,
    fields: FieldSelector,
    /// Of this custom kind.
    custom: Option<CustomVersion>,
    /// The terms about the content of custom objects. They hold for the version of the request, with its defaults.
    content_fields: FieldSelector,
}

impl Selection {
    /// Parses the selectors of a request; empty texts select everything.
    pub(crate) fn parse(kind: Kind, namespace: &str, labels: &str, fields: &str) -> Result<Self, Refusal> {
        Self::parse_for(kind, None, namespace, labels, fields)
    }

    /// Parses the selectors of a request that may be about a custom kind.
    pub(crate) fn parse_for(
        kind: Kind,
        custom: Option<&CustomVersion>,
        namespace: &str,
        labels: &str,
        fields: &str,
    ) -> Result<Self, Refusal> {
        let labels: LabelSelector = labels
            .parse()
            .map_err(|error| Refusal::BadRequest(format!("label selector \"{labels}\": {error}")))?;
        let mut fields: FieldSelector = fields
            .parse()
            .map_err(|error| Refusal::BadRequest(format!("field selector \"{fields}\": {error}")))?;
        let (known, plural, namespaced): (Vec<&str>, &str, bool) = match custom {
            None => (
                kinds::selectable_fields(kind).to_vec(),
                kind.info().plural,
                kind.info().namespaced,
            ),
            Some(custom) => (
                custom.version().selectable_fields().collect(),
                custom.definition().names().plural.as_str(),
                custom.definition().is_namespaced(),
            ),
        };
        for path in fields.terms.iter().map(|term| term.path.as_str()) {
            if !known.contains(&path) && path != "metadata.name" && path != "metadata.namespace" {
                let mut names = vec!["metadata.name", "metadata.namespace"];
                names.extend(known);
                let message = format!(
                    "field selector: \"{path}\" cannot be selected on for {plural}; use one of: {}",
                    names.join(", ")
                );
                return Err(Refusal::BadRequest(message));
            }
        }
        let namespace = (!namespace.is_empty() && namespaced).then(|| namespace.to_owned());
        let of_content =
            (fields.terms).extract_if(.., |term| custom.is_some() && known.contains(&term.path.as_str()));
        let content_fields = FieldSelector {
            terms: of_content.collect(),
        };
        Ok(Self {
            kind,
            namespace,
            labels,
            fields,
            custom: custom.cloned(),
            content_fields,
        })
    }

    /// What a request wants to do with the selected objects. Reading a single one by its name is a right of its own, as in
    /// Kubernetes.
    pub(crate) fn access<'a>(&'a self, verb: &'a str) -> AccessRequest<'a> {
        let namespace = self.namespace.as_deref().unwrap_or_default();
        let name = match verb {
            "list" | "watch" => selected_name(&self.fields),
            _ => "",
        };
        AccessRequest::on_kind(verb, self.kind, namespace, name)
    }

    /// The stored objects that it selects, in the order of their keys.
    pub(super) fn stored<'a>(
        &'a self,
        snapshot: &'a Snapshot,
        after: Option<&'a Key>,
    ) -> impl Iterator<Item = &'a Object> {
        let namespace = self.namespace.as_deref();
        let objects: Box<dyn Iterator<Item = &Object>> = match (after, &self.custom) {
            (Some(after), _) => Box::new(snapshot.list_after(after)),
            (None, None) => Box::new(snapshot.list(self.kind, namespace)),
            (None, Some(custom)) => {
                Box::new(snapshot.custom_objects(custom.definition().group(), custom.kind(), namespace))
            }
        };
        objects.filter(|object| self.matches(object))
    }

    /// Whether a key has the selected kind and namespace.
    pub(super) fn covers(&self, key: &Key) -> bool {
        let is_of = |custom: &CustomVersion| {
            (key.group(), key.kind_name()) == (custom.definition().group(), custom.kind())
        };
        key.kind == self.kind
            && self
                .namespace
                .as_deref()
                .is_none_or(|namespace| key.namespace == namespace)
            && self.custom.as_ref().is_none_or(is_of)
    }

    /// Whether [`Self::matches_content`] has anything to check.
    pub(super) fn reads_content(&self) -> bool {
        !self.content_fields.is_empty()
    }

    /// Whether it selects the content of a custom object, which must be in the version of the request.
    pub(super) fn matches_content(&self, shown: &Object) -> bool {
        self.content_fields
            .matches(|path| kinds::selectable_field(shown, path))
    }

    /// Whether it selects this stored object, apart from the content of a custom object.
    pub(crate) fn matches(&self, object: &Object) -> bool {
        let metadata = object.metadata();
        object.kind() == self.kind
            && self
                .namespace
                .as_ref()
                .is_none_or(|namespace| *namespace == metadata.namespace)
            && self.custom.as_ref().is_none_or(|custom| custom.includes(object))
            && self.labels.matches(&metadata.labels)
            && self.fields.matches(|path| kinds::selectable_field(object, path))
    }
}

/// The name of the only object that a selector can select; empty if there may be others.
pub(crate) fn selected_name(fields: &FieldSelector) -> &str {
    let mut terms = fields.terms.iter();
    let named = terms.find(|term| term.equal && term.path == "metadata.name");
    named.map_or("", |term| &term.value)
}

/// One page of a list.
#[derive(Debug)]
pub(crate) struct Page {
    /// The objects.
    pub(crate) items: Vec<Object>,
    /// The version of the first page. A watch from this version misses no change, whether the object is on a page or
    /// not.
    pub(crate) version: u64,
    /// Requests the next page; empty when there is none.
    pub(crate) continue_token: String,
    /// How many selected objects come after this page. After the first page, it is an estimate. It is 0 if the content of
    /// custom objects is selected.
    pub(crate) remaining: usize,
}

/// Where a page begins, unless it is the first.
#[derive(Debug)]
pub(crate) struct PageStart {
    /// The version of the first page.
    pub(crate) version: u64,
    after: Key,
    /// How many objects were left after the previous page, so that no later page counts them again. A token of the last release may lack it.
    remaining: Option<usize>,
}

impl PageStart {
    /// Parses a continue token; `None` for an empty one, which asks for the first page. The token contains everything
    /// that is needed, so any server accepts it.
    pub(crate) fn parse(kind: Kind, token: &str) -> Result<Option<Self>, Refusal> {
        if token.is_empty() {
            return Ok(None);
        }
        let start = token.split_once(':').and_then(|(version, key)| {
            let (namespace, name) = key.split_once('/')?;
            let (version, remaining) = match version.split_once('-') {
                Some((version, remaining)) => (version, Some(remaining.parse().ok()?)),
                None => (version, None),
            };
            Some(Self {
                version: version.parse().ok()?,
                after: Key::new(kind, namespace, name),
                remaining,
            })
        });
        start.map(Some).ok_or_else(|| {
            Refusal::BadRequest(format!(
                "continue token \"{token}\" was not given by a list: list again without it"
            ))
        })
    }

    fn token(version: u64, last: &Object, remaining: usize) -> String {
        let key = last.key();
        format!("{version}-{remaining}:{}/{}", key.namespace, key.name)
    }
}

impl Operations {
    /// The page from `start` (`None`: the first) with at most `limit` objects (0: all), in the version of the request.
    pub(crate) async fn page(
        &self,
        snapshot: &SharedValue<Snapshot>,
        selection: &Selection,
        limit: usize,
        start: Option<&PageStart>,
    ) -> Result<Page, Refusal> {
        let scanned = if limit > 0 && selection.reads_content() {
            limit.max(SCANNED_AT_ONCE_MIN)
        } else {
            limit
        };
        let mut found = page(snapshot, selection, scanned, start);
        loop {
            found.items = self.all_shown(found.items).await?;
            if selection.reads_content() {
                found.items.retain(|object| selection.matches_content(object));
                found.remaining = 0;
            }
            if (1..found.items.len()).contains(&limit) {
                found.items.truncate(limit);
                found.continue_token = PageStart::token(found.version, &found.items[limit - 1], 0);
            }
            // Some clients take an empty page for the end.
            if !found.items.is_empty() || found.continue_token.is_empty() {
                return Ok(found);
            }
            tokio::task::yield_now().await;
            let next = PageStart::parse(selection.kind, &found.continue_token)?;
            found = page(snapshot, selection, scanned, next.as_ref());
        }
    }
}

/// A page with a limit ends after this many bytes. With one more object, it stays below the 4 MiB that gRPC clients accept by default.
const PAGE_BYTES_MAX: usize = 2 << 20;

/// A page of objects as they are stored. It does not select by the content of custom objects.
pub(super) fn page(
    snapshot: &Snapshot,
    selection: &Selection,
    limit: usize,
    start: Option<&PageStart>,
) -> Page {
    let version = start.map_or(snapshot.version(), |start| start.version);
    let mut matching = selection.stored(snapshot, start.map(|start| &start.after));
    let (mut items, mut bytes) = (Vec::<Object>::new(), 0);
    while limit == 0 || (items.len() < limit && bytes < PAGE_BYTES_MAX) {
        let Some(object) = matching.next() else { break };
        bytes += if limit == 0 { 0 } else { object.encoded_len() };
        items.push(object.clone());
    }
    let remaining = match start.and_then(|start| start.remaining) {
        None => matching.count(),
        Some(before) => matching
            .next()
            .map_or(0, |_| before.saturating_sub(items.len()).max(1)),
    };
    let continue_token = match items.last() {
        Some(last) if remaining > 0 => PageStart::token(version, last, remaining),
        _ => String::new(),
    };
    Page {
        items,
        version,
        continue_token,
        remaining,
    }
}
