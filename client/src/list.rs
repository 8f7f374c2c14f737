//! Queries for lists and watches, and the paging of lists.

use crate::custom_kinds::version_and_name;
use bosun_proto::{Key, Kind, Object, api, meta_v1};

/// Objects in one page of a list.
pub(crate) const PAGE: i64 = 500;

/// Selects objects of a kind.
#[derive(Clone, Debug)]
pub struct Query {
    /// The kind of the objects.
    pub kind: Kind,
    /// The namespace; empty for all namespaces, and for kinds without namespaces.
    pub namespace: String,
    /// For example `app=web,tier in (front,back)`; empty for all.
    pub label_selector: String,
    /// For example `metadata.name=x`; empty for all.
    pub field_selector: String,
}

impl Query {
    /// All objects of a kind in one namespace (or in all, when it is empty).
    pub fn new(kind: Kind, namespace: &str) -> Self {
        Self {
            kind,
            namespace: namespace.to_owned(),
            label_selector: String::new(),
            field_selector: String::new(),
        }
    }

    /// The same for a custom kind. `api_version` is `example.com/v1`, or only the group for the preferred version.
    pub fn custom(api_version: &str, kind: &str, namespace: &str) -> Self {
        Self {
            field_selector: format!("apiVersion={api_version},kind={kind}"),
            ..Self::new(Kind::CustomObject, namespace)
        }
    }

    /// Only the object with this key, of a built-in or custom kind.
    pub fn of(key: &Key) -> Self {
        if key.kind != Kind::CustomObject {
            return Self::new(key.kind, &key.namespace).named(&key.name);
        }
        let (version, name) = version_and_name(key);
        Self::custom(&[key.group(), version].join("/"), key.kind_name(), &key.namespace).named(name)
    }

    /// The same with a label selector.
    #[must_use]
    pub fn labels(mut self, selector: &str) -> Self {
        selector.clone_into(&mut self.label_selector);
        self
    }

    /// The same with a field selector. The query keeps its custom kind.
    #[must_use]
    pub fn fields(mut self, selector: &str) -> Self {
        self.field_selector = match self.custom_kind() {
            Some((api_version, kind)) => format!("apiVersion={api_version},kind={kind},{selector}"),
            None => selector.to_owned(),
        };
        self
    }

    /// Only the object with this name.
    #[must_use]
    pub fn named(self, name: &str) -> Self {
        let selector = format!("metadata.name={name}");
        self.fields(&selector)
    }

    /// The key of an object that the query has found.
    pub(crate) fn key(&self, namespace: &str, name: &str) -> Key {
        match self.custom_kind() {
            Some((api_version, kind)) => Key::custom(
                api_version.split('/').next().unwrap_or_default(),
                kind,
                namespace,
                name,
            ),
            None => Key::new(self.kind, namespace, name),
        }
    }

    /// The `apiVersion` and `kind` in the field selector.
    fn custom_kind(&self) -> Option<(&str, &str)> {
        let term = |start: &str| {
            self.field_selector
                .split(',')
                .find_map(|term| term.strip_prefix(start))
        };
        term("apiVersion=").zip(term("kind="))
    }

    pub(crate) fn list_request(&self, continue_token: &str) -> api::ListRequest {
        api::ListRequest {
            kind: api::Kind::from(self.kind).into(),
            namespace: self.namespace.clone(),
            label_selector: self.label_selector.clone(),
            field_selector: self.field_selector.clone(),
            limit: PAGE,
            r#continue: continue_token.to_owned(),
            resource_version: String::new(),
        }
    }

    pub(crate) fn delete_request(
        &self,
        options: &meta_v1::DeleteOptions,
        continue_token: &str,
    ) -> api::DeleteCollectionRequest {
        api::DeleteCollectionRequest {
            kind: api::Kind::from(self.kind).into(),
            namespace: self.namespace.clone(),
            label_selector: self.label_selector.clone(),
            field_selector: self.field_selector.clone(),
            options: Some(options.clone()),
            r#continue: continue_token.to_owned(),
        }
    }

    pub(crate) fn watch_request(&self, resource_version: &str) -> api::WatchRequest {
        api::WatchRequest {
            kind: api::Kind::from(self.kind).into(),
            namespace: self.namespace.clone(),
            label_selector: self.label_selector.clone(),
            field_selector: self.field_selector.clone(),
            resource_version: resource_version.to_owned(),
            allow_bookmarks: true,
        }
    }
}

/// The result of a list: all its pages, at one version of the state.
#[derive(Clone, Debug)]
pub struct List {
    /// The objects, ordered by namespace and name.
    pub items: Vec<Object>,
    /// The version of the list. A watch from this version misses no change.
    pub resource_version: String,
}
