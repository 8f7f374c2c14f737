//! Where Bosun's controllers differ from those of Kubernetes on purpose. docs/reference/differences.md has what users would notice.
//!
//! Patterns are for lines of the form `scenario | step | object | field: Kubernetes / Bosun`. `*` stands for any text.

/// Reasons, each with its patterns.
type Table = &'static [(&'static str, &'static [&'static str])];

/// Other notes and Events about the same outcome. A scenario with only such differences counts as agreeing.
pub(super) const BOOKKEEPING: Table = &[
    (
        "Kubernetes has deprecated the generation of a DaemonSet's template. Bosun goes by the hash alone.",
        &[
            "| annotation deprecated.daemonset.template.generation: * / -",
            "| label pod-template-generation: * / -",
        ],
    ),
    (
        "Released versions have this label on the revisions of a StatefulSet, so it stays beside that of Kubernetes.",
        &["statefulset_*| ControllerRevision *| label controller-revision-hash: - /"],
    ),
    (
        "A change of the owner of a StatefulSet's claims needs no attention.",
        &["statefulset_claims | *| Event StatefulSet Normal SuccessfulUpdate | count: 1 / 0"],
    ),
    (
        "Bosun says that another pod has the name which the StatefulSet needs. Kubernetes waits in silence.",
        &["statefulset_adoption | *| Event StatefulSet Warning FailedCreate | count: 0 / 1"],
    ),
];

/// Kubernetes does this in some recordings only, so these patterns may be unused. They count as agreement, too.
pub(super) const RACES: Table = &[(
    "A ReplicaSet that is scaled by hand may create pods before its Deployment scales it back.",
    &[
        "deployment_min_ready_and_meddling | ReplicaSet scaled by hand | Pod *| new: * / -",
        "deployment_min_ready_and_meddling | *| Event ReplicaSet Normal SuccessfulDelete",
    ],
)];

/// Other outcomes.
pub(super) const BEHAVIOUR: Table = &[
    (
        "Kubernetes clears the time too, since 1.36 (feature MutableSchedulingDirectivesForSuspendedJobs).",
        &["job_suspend | suspended | Job a | status.startTime: true / -"],
    ),
    (
        "Kubernetes 1.34 never completes an update with OnDelete. 1.37 does (kubernetes/kubernetes#136833).",
        &[
            r#"statefulset_parallel_on_delete | *| status.currentRevision: "a-<v1>" / "a-<v2>""#,
            "statefulset_parallel_on_delete | *| status.currentReplicas: - / 3",
            "statefulset_parallel_on_delete | *| ControllerRevision a-<v1> | count: 1 / 0",
        ],
    ),
    (
        "Kubernetes takes an adopted pod of another template as up to date, because both templates have the generation 1.",
        &[
            "daemonset_adopts_too_many | adopted | Pod a-? of v1 | count: 1 / 0",
            "daemonset_adopts_too_many | adopted | Pod a-? of v2 | count: 0 / 1",
        ],
    ),
];

/// The patterns that every recording needs.
pub(super) fn patterns() -> impl Iterator<Item = &'static str> {
    patterns_of(BOOKKEEPING).chain(patterns_of(BEHAVIOUR))
}

/// The first pattern of the table that occurs in the line.
pub(super) fn find(table: Table, line: &str) -> Option<&'static str> {
    patterns_of(table).find(|pattern| {
        let mut parts = pattern.split('*');
        let rest = parts.try_fold(line, |rest, part| Some(rest.split_once(part)?.1));
        rest.is_some()
    })
}

fn patterns_of(table: Table) -> impl Iterator<Item = &'static str> {
    table.iter().flat_map(|(_, patterns)| patterns.iter().copied())
}
