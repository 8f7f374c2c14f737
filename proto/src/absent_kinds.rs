//! The kinds of Kubernetes that Bosun does not have, though programs ask for them: `kubectl apply --prune` looks through them for what
//! to remove, clean-up scripts delete them, and charts bring them along. The API answers for each as if it had no objects yet.

/// A kind without objects.
#[derive(Debug, PartialEq, Eq)]
pub struct AbsentKind {
    /// The API group; empty for the core group.
    pub group: &'static str,
    /// The version within the group.
    pub version: &'static str,
    /// The name in manifests: `IPAddress`.
    pub kind: &'static str,
    /// The name in paths and on the command line: `ipaddresses`.
    pub plural: &'static str,
    /// `ip`; empty when there is none.
    pub short_name: &'static str,
    /// Whether objects of the kind would live in namespaces.
    pub namespaced: bool,
    /// What to do instead of creating one. Follows the message that there are none.
    pub instead: &'static str,
}

macro_rules! absent_kinds {
    ($($kind:ident $group:literal $version:literal $plural:literal $short_name:literal $scope:ident $instead:ident;)*) => {
        /// All of them.
        pub const ABSENT_KINDS: &[AbsentKind] = &[$(AbsentKind {
            group: $group,
            version: $version,
            kind: stringify!($kind),
            plural: $plural,
            short_name: $short_name,
            namespaced: crate::kind::is_namespaced!($scope),
            instead: $instead,
        }),*];
    };
}

const ADDRESSES: &str = "leave it out; `bosun server --service-cidr` sets the range for Services";
const OWN: &str = "leave it out, because it is about the servers of Kubernetes";
const LOGINS: &str = "use `bosun invite` for people and programs";
const DEVICES: &str = "choose nodes with the device by a nodeSelector";
const STORAGE: &str = "put the parameters into a StorageClass";

absent_kinds! {
    ComponentStatus "" "v1" "componentstatuses" "cs" cluster OWN;
    CertificateSigningRequest "certificates.k8s.io" "v1" "certificatesigningrequests" "csr" cluster LOGINS;
    FlowSchema "flowcontrol.apiserver.k8s.io" "v1" "flowschemas" "" cluster OWN;
    PriorityLevelConfiguration "flowcontrol.apiserver.k8s.io" "v1" "prioritylevelconfigurations" "" cluster OWN;
    IPAddress "networking.k8s.io" "v1" "ipaddresses" "ip" cluster ADDRESSES;
    ServiceCIDR "networking.k8s.io" "v1" "servicecidrs" "" cluster ADDRESSES;
    DeviceClass "resource.k8s.io" "v1" "deviceclasses" "" cluster DEVICES;
    ResourceClaim "resource.k8s.io" "v1" "resourceclaims" "" namespaced DEVICES;
    ResourceClaimTemplate "resource.k8s.io" "v1" "resourceclaimtemplates" "" namespaced DEVICES;
    ResourceSlice "resource.k8s.io" "v1" "resourceslices" "" cluster DEVICES;
    VolumeAttributesClass "storage.k8s.io" "v1" "volumeattributesclasses" "vac" cluster STORAGE;
}

impl AbsentKind {
    /// The kind that a word on the command line means, by the rules of [`Kind::parse_word`](crate::Kind::parse_word).
    pub fn parse_word(word: &str) -> Option<&'static Self> {
        let word = word.to_lowercase();
        let (name, suffix) = word.split_once('.').unwrap_or((&word, ""));
        ABSENT_KINDS.iter().find(|absent| {
            let AbsentKind { group, version, .. } = absent;
            let named = [absent.plural, absent.short_name, &absent.kind.to_lowercase()].contains(&name);
            let in_group = suffix.is_empty() || suffix == *group || suffix == format!("{version}.{group}");
            named && in_group && !name.is_empty()
        })
    }

    /// Says that there are no objects of the kind, and what to do instead.
    pub fn advice(&self) -> String {
        format!("Bosun has no objects of the kind {}: {}", self.kind, self.instead)
    }

    /// What `apiVersion` says in manifests of the kind: `apps/v1`, `v1`.
    pub fn api_version(&self) -> String {
        if self.group.is_empty() {
            self.version.to_owned()
        } else {
            format!("{}/{}", self.group, self.version)
        }
    }
}
