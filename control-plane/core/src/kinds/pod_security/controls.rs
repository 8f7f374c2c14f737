//! The table of controls: which level has which, and how messages name them.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use bosun_proto::core_v1::PodSpec;

use super::PodSecurityLevel::{self, Baseline, Restricted};
use super::{baseline, restricted};

/// The parts of a pod, or of a pod template, that controls read.
pub(super) struct CheckedPod<'a> {
    pub(super) annotations: &'a BTreeMap<String, String>,
    pub(super) spec: &'a PodSpec,
}

/// Something that a pod does and its level forbids. Printed as `control (detail)`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The control that forbids it, in Kubernetes' words.
    pub control: &'static str,
    /// Which part of the pod does it, and what to change.
    pub detail: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} ({})", self.control, self.detail)
    }
}

struct Control {
    name: &'static str,
    levels: &'static [PodSecurityLevel],
    /// The detail of the violation; `None` when the pod does nothing wrong.
    explain: fn(&CheckedPod<'_>) -> Option<String>,
}

const fn control(
    name: &'static str,
    levels: &'static [PodSecurityLevel],
    explain: fn(&CheckedPod<'_>) -> Option<String>,
) -> Control {
    Control {
        name,
        levels,
        explain,
    }
}

const BOTH: &[PodSecurityLevel] = &[Baseline, Restricted];
/// For these controls, `restricted` has stricter ones.
const ONLY_BASELINE: &[PodSecurityLevel] = &[Baseline];
const ONLY_RESTRICTED: &[PodSecurityLevel] = &[Restricted];

/// In the order of Kubernetes' messages.
const CONTROLS: &[Control] = &[
    control("forbidden AppArmor profile", BOTH, baseline::app_armor_profile),
    control("non-default capabilities", ONLY_BASELINE, baseline::capabilities),
    control("host namespaces", BOTH, baseline::host_namespaces),
    control("hostPath volumes", ONLY_BASELINE, baseline::host_path_volumes),
    control("hostPort", BOTH, baseline::host_ports),
    control("probe or lifecycle host", BOTH, baseline::probe_hosts),
    control("privileged", BOTH, baseline::privileged),
    control("procMount", BOTH, baseline::proc_mount),
    control("seLinuxOptions", BOTH, baseline::se_linux_options),
    control("seccompProfile", ONLY_BASELINE, baseline::seccomp_profile),
    control("forbidden sysctls", BOTH, baseline::sysctls),
    control("hostProcess", BOTH, baseline::windows_host_process),
    control(
        "allowPrivilegeEscalation != false",
        ONLY_RESTRICTED,
        restricted::privilege_escalation,
    ),
    control(
        "unrestricted capabilities",
        ONLY_RESTRICTED,
        restricted::capabilities,
    ),
    control(
        "restricted volume types",
        ONLY_RESTRICTED,
        restricted::volume_types,
    ),
    control(
        "runAsNonRoot != true",
        ONLY_RESTRICTED,
        restricted::run_as_non_root,
    ),
    control("runAsUser=0", ONLY_RESTRICTED, restricted::run_as_user),
    control("seccompProfile", ONLY_RESTRICTED, restricted::seccomp_profile),
];

/// Everything that a pod does and the level forbids. `annotations` are those of the pod.
pub fn violations(
    level: PodSecurityLevel,
    annotations: &BTreeMap<String, String>,
    spec: &PodSpec,
) -> Vec<Violation> {
    let mut spec = Cow::Borrowed(spec);
    for ephemeral in spec.ephemeral_containers.clone() {
        spec.to_mut().containers.push(ephemeral.to_container());
    }
    let pod = CheckedPod {
        annotations,
        spec: &spec,
    };
    let of_level = CONTROLS.iter().filter(|control| control.levels.contains(&level));
    of_level
        .filter_map(|control| {
            Some(Violation {
                control: control.name,
                detail: (control.explain)(&pod)?,
            })
        })
        .collect()
}
