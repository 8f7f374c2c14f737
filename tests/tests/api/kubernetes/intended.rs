//! Where Bosun answers differently from Kubernetes. docs/differences.md has what users would notice.
//!
//! Patterns are for lines of the form `level | case | Kubernetes / Bosun`. `*` stands for any text.

/// Differences on purpose, with their reasons.
const INTENDED: &[(&str, &[&str])] = &[
    (
        "Kubernetes fails with an error of its own. Bosun applies what is meant, or says what is wrong.",
        &["| 500 : ", "| 599 : "],
    ),
    (
        "Kubernetes lets through a value that can never work.",
        &[
            "/ 422 Invalid: *hostIP: Invalid value",
            "/ 422 Invalid: *emptyDir.medium: Unsupported",
            "/ 422 Invalid: *].values: Required value: *t compares",
            "/ 422 Invalid: *is too long for the names of its pods",
            "| update: StatefulSet metadata.generateName*/ 422",
            "/ 422 Invalid: *give each source an element of its own",
            "/ 422 Invalid: *give at least one exit code",
            "/ 422 Invalid: *restartPolicyRules are exceptions",
            "/ 422 Invalid: count: ",
            "/ 422 Invalid: *only one owner may control",
            "/ 422 Invalid: *another template is called",
            "/ 422 Invalid: *nfs.server: Required",
            "/ 422 Invalid: *is kept for the system's own pods",
            "/ 422 Invalid: *terminationGracePeriodSeconds: Invalid",
            "/ 422 Invalid: *topologyKey: Invalid",
            "/ 422 Invalid: *cannot be shared",
            "/ 422 Invalid: roleRef.name",
            "/ 422 Invalid: *succeededCount",
            "/ 422 Invalid: *localhostProfile: Required",
            "/ 422 Invalid: spec.selector: Invalid value: an empty",
            "/ 422 Invalid: spec.schedule",
            "/ 422 Invalid: status.phase",
            r#"/ 422 Invalid: *"spec.host""#,
            "/ 400 BadRequest: *hex escape",
        ],
    ),
    (
        "Kubernetes takes a patch that is malformed, or changes the kind, as no change.",
        &["Decision | patches: *| 200  / 4"],
    ),
    (
        "Null in an applied manifest removes the object or entry, like leaving it out. Kubernetes keeps an empty value.",
        &[
            "Decision | remove: * = null (in",
            "Object | remove: *.a = null",
            "Object | remove: *resources.*= null",
            "Object | remove: *volumes[*= null",
            "Object | apply: label null",
        ],
    ),
    (
        "An applied `{}` is stored. Kubernetes drops it if the manager had fields in it before.",
        &[
            r#"| remove: * = "<remove>"*| 200  / 422"#,
            r#"Object | remove: * = "<remove>"*: absent / {"#,
            r#"Object | remove: * = "<remove>"*.emptyDir: {} / absent"#,
        ],
    ),
    (
        "Bosun has this as a feature: containers without an image, and a priority without a class.",
        &[
            "| 422 Invalid: *].image: Required value / 20",
            "| create: Pod spec.priority = *| 403 ",
            "| create: Pod spec.preemptionPolicy = *| 403 ",
        ],
    ),
    (
        "Nothing is ignored in silence.",
        &[
            "| update: Namespace spec.finalizers*| 200  / 422",
            "| subresources: log  | 204",
            "| apply: version | 201",
        ],
    ),
    (
        "Programs written against a release get these codes and types.",
        &[
            "Code | life: patch the uid",
            "Code | *| 422 Invalid*/ 400 BadRequest",
            r#"Code | patches: strategic {"$patch": "delete"}"#,
            "Object | tables: c",
        ],
    ),
    (
        "A Secret's `stringData` is its `data`, so an old password does not stay.",
        &["| apply: *: Secret |", "Object | remove: Secret stringData"],
    ),
    (
        "Kubernetes cannot patch a ControllerRevision whose data it has spelled anew, so its object takes another course.",
        &["| life: *: ControllerRevision |"],
    ),
    (
        "Bosun has controllers and a default StorageClass. The recorded Kubernetes has none.",
        &[
            "Object | life: remove the finalizers",
            r#".spec.storageClassName: absent / "local""#,
        ],
    ),
    (
        "The pod is stored as written, so that its manifest can be applied again.",
        &[
            "labelSelector.matchExpressions: [{*/ absent",
            "| update: Pod *labelSelector.matchExpressions = []",
        ],
    ),
    (
        "Rollouts count with the host ports of a template.",
        &["ports[0].hostPort: absent / 80"],
    ),
    (
        "Every kind has a generation.",
        &[
            "| *metadata.generation = *.metadata.generation: ",
            "| create: * metadata.generation = -1",
        ],
    ),
    (
        "The recorded release has this field or this check behind a feature gate.",
        &[
            "observedGeneration: absent / 1",
            "Object | *: Lease spec.*: absent / ",
            ".spec.configSource: absent / {}",
        ],
    ),
    (
        "Go writes values for fields that are not set, and Kubernetes adds its own bookkeeping.",
        &[
            "Object | everywhere: ",
            "Object | *: 0 / absent",
            "Object | *.rules: null / []",
            ".preference: {} / absent",
            r#"volumeClaimTemplates[0].status.phase: "Pending" / absent"#,
            "Object | apply: managers after a create",
        ],
    ),
    (
        "Bosun does not have these subresources.",
        &["Object | discovery: *: {*/ absent"],
    ),
];

/// Differences without a good reason. Most are values that Kubernetes refuses and Bosun stores without a warning.
const DEFECTS: &[&str] = &[
    "Decision | *| 422 Invalid: *resizePolicy",
    "Decision | *| 422 Invalid: *spec.csi.",
    "| *: PersistentVolumeClaim spec.dataSource",
    "Decision | *| 422 Invalid: *resources.claims",
    "Decision | *| 422 Invalid: *resourceClaims[",
    "Decision | *| 422 Invalid: *seLinuxChangePolicy",
    "Decision | *| 422 Invalid: *windowsOptions",
    "Decision | *| 422 Invalid: *hostnameOverride",
    "Decision | *| 422 Invalid: *runtimeClassName",
    "Decision | *| 422 Invalid: metadata.generateName",
    r#"Decision | remove: * = "<remove>"*| 422 Invalid"#,
    "Decision | subresources: status *| 422 Invalid",
    r#"Decision | * = "" *| 422 Invalid*/ 20"#,
    "Decision | *preStop.sleep.seconds",
    "Decision | *resourceFieldRef.divisor",
    "Decision | *volumeDevices",
    "Decision | *mountPropagation",
    "Decision | *hostAliases[0].ip",
    "Decision | *Node spec.podCIDR",
    "Decision | *Node spec.externalID",
    "Decision | *StorageClass allowedTopologies",
    "Decision | *StorageClass parameters",
    "Decision | create: Namespace spec.finalizers",
    "Decision | *ControllerRevision data",
    "Decision | *PersistentVolumeClaim spec.resources.limits",
    "Decision | *Time = ",
    "Decision | *serviceAccountToken: Forbidden",
    "Decision | *conflicting duplicate paths",
    "Decision | *matchLabelKeys = ",
    "Decision | *put without a version",
    r#"Decision | *mountPath = "/a:b""#,
    "Decision | *volumeClaimTemplate.metadata = {}",
    "Decision | lists: ",
    "Decision | tables: ",
    "Decision | bodies: YAML",
    r#"Decision | deletions: *{"propagationPolicy": ""}"#,
    r#"Decision | patches: *"tolerations": [{"$patch": "replace"}]"#,
    r#"Object | *: "1m" / "100u""#,
    r#"Object | *: "+1" / "1""#,
    r#"Object | *ullPolicy: "IfNotPresent" / "Always""#,
    "Object | *.spec.resources.requests",
    "Object | *.status.qosClass",
    "Object | *.spec.podCIDRs",
    "Object | *.spec.updateStrategy.rollingUpdate",
    "Object | patches: *.env[",
    "Object | apply: env ",
    "Object | apply: image: ",
    "Object | deletions: Pod",
    "Object | life: delete dry: Pod",
    "Object | lists: ",
    r#"Object | *ullPolicy: "Always" / "IfNotPresent""#,
    "Code | create: Pod spec.runtimeClassName",
    "Decision | create: * metadata.*| 201  / 422 Invalid: metadata.",
    "Object | *.metadata.generation: ",
    "Decision | update: PersistentVolumeClaim spec.*| 422 Invalid: spec: Forbidden",
    r#"Object | patches: *"affinity": {"$patch": "replace"}"#,
    "Object | apply: drop: Job",
    "Decision | apply: *null: second manager | 409",
    "Object | subresources: metadata through status",
];

pub(super) fn patterns() -> impl Iterator<Item = &'static str> {
    let intended = INTENDED.iter().flat_map(|(_, patterns)| patterns.iter());
    intended.chain(DEFECTS).copied()
}

/// The first pattern that a line contains.
pub(super) fn find(line: &str) -> Option<&'static str> {
    let end_of = |at: usize, part: &str| Some(at + line[at..].find(part)? + part.len());
    patterns().find(|pattern| pattern.split('*').try_fold(0, end_of).is_some())
}
