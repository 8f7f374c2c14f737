//! Where Bosun answers differently from Kubernetes. docs/reference/differences.md has what users would notice.
//!
//! Patterns are for lines of the form `level | case | Kubernetes / Bosun`. `*` stands for any text.

/// Differences on purpose, with their reasons.
const INTENDED: &[(&str, &[&str])] = &[
    (
        "Kubernetes fails with an error of its own. Bosun applies what is meant, or says what is wrong.",
        &[
            "| 500 : ",
            "| 500 InternalError: *HealthCheck NodePort",
            "| 599 : ",
        ],
    ),
    (
        "Kubernetes lets through a value that can never work.",
        &[
            "/ 422 Invalid: *hostIP: Invalid value",
            "/ 422 Invalid: *emptyDir.medium: Unsupported",
            "/ 422 Invalid: *].values: Required value: *t compares",
            "/ 422 Invalid: *is too long for the names of its pods",
            "Decision | *| 20*/ 422 Invalid: metadata.generateName: ",
            "| update: StatefulSet metadata.generateName*/ 422",
            "| update: Service metadata.generateName*/ 422",
            "/ 422 Invalid: *is no name of a resource",
            "/ 422 Invalid: *restartPolicyRules are exceptions",
            "/ 422 Invalid: count: ",
            "| custom schemas: *default[1]: Duplicate value",
            "/ 422 Invalid: spec.limits*is negative",
            "/ 422 Invalid: *only one owner may control",
            "/ 422 Invalid: *another template is called",
            "/ 422 Invalid: *nfs.server: Required",
            "/ 422 Invalid: *is kept for the system's own pods",
            "/ 422 Invalid: *topologyKey: Invalid",
            "/ 422 Invalid: roleRef.name",
            "/ 422 Invalid: *succeededCount",
            "/ 422 Invalid: *localhostProfile: Required",
            "/ 422 Invalid: spec.selector: Invalid value: an empty",
            "/ 422 Invalid: spec.schedule",
            "/ 422 Invalid: status.phase",
            r#"/ 422 Invalid: *"spec.host""#,
            "| lists: fieldSelector = | 200",
            "| lists: field Pod status.podIPs | 200",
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
            "Object | remove: ResourceQuota spec.hard.*= null",
            "Decision | apply: *null: second manager | 409",
        ],
    ),
    (
        "An applied `{}` is stored. Kubernetes drops it if the manager had fields in it before.",
        &[
            r#"| remove: * = "<remove>"*| 200  / 422"#,
            r#"Object | remove: * = "<remove>"*: absent / {"#,
            r#"Object | remove: * = "<remove>"*.emptyDir: {} / absent"#,
            r#"Decision | remove: *sleep.seconds = "<remove>""#,
            r#"Object | patches: *"affinity": {"$patch": "replace"}"#,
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
        "With a system class, any team could preempt the pods of all others.",
        &["/ 403 Forbidden: *PriorityClass \"system-*is not for namespace"],
    ),
    (
        "Nothing is ignored in silence.",
        &[
            "| subresources: log  | 204",
            "| *: PersistentVolumeClaim spec.dataSource",
            "| apply: version | 201",
        ],
    ),
    (
        "Both refuse the request. Bosun answers 400 if it cannot read the request, and 422 for an invalid field.",
        &[
            "Code | subresources: log *| 422 Invalid*/ 400 BadRequest",
            "Code | custom *| 422 Invalid*/ 400 BadRequest",
            r#"Code | patches: strategic {"$patch": "delete"}"#,
            "Code | patches: json *| 422 Invalid*/ 400 BadRequest",
            "Code | bodies: *null | 422 Invalid*/ 400 BadRequest",
            "Code | *: Event eventTime",
            "Code | create: Pod spec.overhead",
            "Code | create: Pod spec.runtimeClassName",
        ],
    ),
    (
        "Tables have the columns of `bosun get`, and a column of the type string has only strings.",
        &["Object | tables: c"],
    ),
    (
        "The list of a deleted collection could be very large.",
        &["Object | lists: delete a collection"],
    ),
    (
        "A Secret's `stringData` is its `data`, so an old password does not stay.",
        &["| apply: *: Secret |", "Object | remove: Secret stringData"],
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
        "Every kind has a generation, and it counts the changes of the spec as it is stored.",
        &[
            "Object | update: *.metadata.generation: 1 / 2",
            "Object | life: *: Deployment | .metadata.generation: ",
            "| *metadata.generation = *.metadata.generation: ",
            "| create: * metadata.generation = -1",
            "Object | update: *WebhookConfiguration *.metadata.generation: 2 / 1",
            "Object | *EndpointSlice*| .metadata.generation: ",
            "Object | *: NetworkPolicy * = [] *.metadata.generation: 2 / 1",
        ],
    ),
    (
        "Kubernetes has this field behind a feature gate.",
        &[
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
            "Object | *.spec.limits: null / []",
            "Object | *: EndpointSlice *: null / []",
            ".preference: {} / absent",
            r#"volumeClaimTemplates[0].status.phase: "Pending" / absent"#,
            "Object | apply: managers after a create",
        ],
    ),
    (
        "Bosun does not have these subresources.",
        &["Object | discovery: *: {*/ absent"],
    ),
    (
        "A new default would change stored templates at their next update, and so restart their pods.",
        &[
            r#"Object | *: "1m" / "100u""#,
            "Object | *(in seed-14) | .spec.resources.requests",
            "Object | create: Pod spec.resources = {} *.status.qosClass",
            "Object | *.spec.updateStrategy.rollingUpdate",
            "Object | apply: drop: Job",
        ],
    ),
    (
        "The request has one clear meaning, and only its spelling is wrong for Kubernetes.",
        &[
            r#"| *= "+1" (in"#,
            r#"Decision | *divisor = "1e3""#,
            "Decision | *Time = *| 400 ",
            "Decision | *spec.resources.claims = [] ",
            r#"Decision | patches: *"tolerations": [{"$patch": "replace"}]"#,
            "Decision | *HorizontalPodAutoscaler *.policies: Required value*/ 20",
            "Decision | lists: *| 4*/ 200",
            "Decision | tables: *| 4*/ 200",
        ],
    ),
    (
        "Manifests are YAML 1.2, where `yes` and `1_000` are text. A whole number has no point.",
        &["Decision | bodies: YAML"],
    ),
    (
        "Bosun has a limit: 253 letters for any name, and 68 years for a grace period.",
        &[
            "| 201  / 422 Invalid: metadata.name: *cannot be part of a path",
            "| create: Ingress*| 201  / 422 Invalid: *... cannot be part of a path",
            "Object | create: Pod spec.terminationGracePeriodSeconds = 2147483648",
        ],
    ),
    (
        "The right to write a status is no right to keep an object from being deleted.",
        &["Object | subresources: metadata through status"],
    ),
    (
        "A manifest that leaves out the class of a claim can be applied again.",
        &[r#"Decision | *PersistentVolumeClaim spec.storageClassName = "<remove>""#],
    ),
    (
        "The recorded Kubernetes gives pods no default ServiceAccount, and etcd does not know whether more objects follow.",
        &[
            "Decision | *serviceAccountToken: Forbidden",
            "Decision | update: Pod spec.automountServiceAccountToken = false",
            "Decision | update: Pod spec.serviceAccount = ",
            "Object | lists: list limit=5",
        ],
    ),
    (
        "A pod may have its pull secrets from its account. An update without any keeps them, so that the pod's manifest can replace it.",
        &[
            r#"Decision | update: Pod spec.imagePullSecrets* = "<remove>""#,
            "Decision | update: Pod spec.imagePullSecrets = []",
        ],
    ),
    (
        "Bosun has only IPv4, also for a headless Service without a selector.",
        &[
            "Object | *: Service *(in seed-1*| .spec.ipFamil",
            r#"Object | create: Service spec.clusterIP = "None" (in seed-5) | .spec.ipFamil"#,
            r#"Decision | update: Service *(in seed-1) | 422 *"RequireDualStack""#,
        ],
    ),
    (
        "Kubernetes does not ask its allocator of node ports in a dry run.",
        &["Decision | *odePort = *| 20*/ 422 *must be from 30000 to 32767"],
    ),
    (
        "Every object needs a name. Kubernetes makes one up for a LimitRange.",
        &["| create: LimitRange metadata.name = *| 201 "],
    ),
    (
        "Node ports are picked at random.",
        &[r#"Object | rows: Service *.Port(s): "80:3*/ "80:3"#],
    ),
    (
        "A definition that could not be served is refused. Kubernetes stores it, and only its status tells.",
        &["Decision | custom changes: a taken name"],
    ),
    (
        "All built-in kinds are updated and deleted alike, and each refusal is a Status.",
        &[
            "Decision | life: put without a version: *must be specified for an update / 200",
            "Object | with_fixed_names: delete: CustomResourceDefinition | [2]: null / 0",
            "Code | custom changes: *| 404 :  / 404 NotFound",
        ],
    ),
];

/// Differences without a good reason.
const DEFECTS: &[&str] = &[
    // The order of a list, where a patch or a second manager leaves it open.
    "Object | patches: *.env[",
    "Object | apply: env ",
    "Object | apply: image: ",
    // Accepted without a warning, or with one for the older field.
    "Decision | create: *template.spec.overhead = *| 422 Invalid",
    "Decision | subresources: status *| 422 Invalid",
    r#"Decision | create: Pod *seccompProfile.localhostProfile = """#,
    // Refused.
    "Decision | update: *volumeClaimTemplate.metadata = {}",
    "Decision | tables: * as v1beta1 PartialObjectMetadata",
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
