//! Validates security contexts of pods and containers.

use bosun_proto::core_v1::{PodSecurityContext, SeccompProfile, SecurityContext};

use crate::validation::check::Check;
use crate::validation::names;

pub(super) fn check_of_pod(check: &mut Check, security: &PodSecurityContext) {
    check_ids(
        check,
        &[
            ("runAsUser", security.run_as_user),
            ("runAsGroup", security.run_as_group),
            ("fsGroup", security.fs_group),
        ],
    );
    let groups = &security.supplemental_groups;
    check.each("supplementalGroups", groups, |check, id| {
        check.in_range("", *id, 0, i32::MAX.into());
    });
    if let Some(policy) = &security.fs_group_change_policy {
        check.one_of("fsGroupChangePolicy", policy, &["OnRootMismatch", "Always"]);
    }
    if let Some(policy) = &security.supplemental_groups_policy {
        check.one_of("supplementalGroupsPolicy", policy, &["Merge", "Strict"]);
    }
    check.each("sysctls", &security.sysctls, |check, sysctl| {
        check.text("name", sysctl_name(&sysctl.name));
    });
    check_seccomp(check, security.seccomp_profile.as_ref());
}

fn sysctl_name(name: &str) -> Option<String> {
    let is_plain = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
    let is_word = |word: &str| {
        word.starts_with(is_plain)
            && word.ends_with(is_plain)
            && word
                .chars()
                .all(|letter| is_plain(letter) || "-_".contains(letter))
    };
    let is_valid = name.is_empty() || name.split(['.', '/']).all(is_word);
    (!is_valid).then(|| format!("{} is no name such as net.ipv4.tcp_rmem", names::quoted(name)))
}

pub(super) fn check_of_container(check: &mut Check, security: &SecurityContext) {
    check_ids(
        check,
        &[
            ("runAsUser", security.run_as_user),
            ("runAsGroup", security.run_as_group),
        ],
    );
    if let Some(mount) = &security.proc_mount {
        check.one_of("procMount", mount, &["Default", "Unmasked"]);
    }
    if security.allow_privilege_escalation == Some(false) {
        let capabilities = security.capabilities.as_ref();
        let is_admin = |name: &String| name == "CAP_SYS_ADMIN";
        let problem = if security.privileged == Some(true) {
            Some("cannot be false for a privileged container")
        } else if capabilities.is_some_and(|capabilities| capabilities.add.iter().any(is_admin)) {
            Some("cannot be false for a container with CAP_SYS_ADMIN")
        } else {
            None
        };
        check.text("allowPrivilegeEscalation", problem.map(str::to_owned));
    }
    check_seccomp(check, security.seccomp_profile.as_ref());
}

fn check_ids(check: &mut Check, ids: &[(&str, Option<i64>)]) {
    for (field, id) in ids.iter().filter_map(|(field, id)| Some((field, (*id)?))) {
        check.in_range(field, id, 0, i32::MAX.into());
    }
}

fn check_seccomp(check: &mut Check, profile: Option<&SeccompProfile>) {
    let Some(profile) = profile else { return };
    check.at("seccompProfile", |check| {
        let types = ["RuntimeDefault", "Unconfined", "Localhost"];
        check.one_of("type", &profile.r#type, &types);
        let file = profile.localhost_profile.as_deref().unwrap_or_default();
        match (profile.r#type.as_str(), file) {
            ("Localhost", "") => check.required("localhostProfile", "name the file of the profile"),
            ("Localhost", file) => check.text("localhostProfile", names::path_below(file)),
            (_, "") => {}
            _ => check.forbidden("localhostProfile", "is only for the type Localhost"),
        }
    });
}
