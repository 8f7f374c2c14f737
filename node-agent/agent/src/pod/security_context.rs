//! Converts the security contexts of a pod and its container into options for the runtime. Source of the rules: the
//! kubelet.

use bosun_proto::core_v1::{Container, Pod, PodSecurityContext, PodSpec, SecurityContext};
use bosun_runtime::{Seccomp, SecurityOptions, User};

use super::NodeFacts;
use super::container_spec::SpecError;
use super::images::Image;

/// Both security contexts. The container's overrides the pod's.
pub(super) struct Contexts<'a> {
    of_pod: Option<&'a PodSecurityContext>,
    own: Option<&'a SecurityContext>,
}

impl<'a> Contexts<'a> {
    pub(super) fn new(pod: &'a Pod, spec: &'a Container) -> Self {
        let pod = pod.spec.as_ref();
        Self {
            of_pod: pod.and_then(|pod| pod.security_context.as_deref()),
            own: spec.security_context.as_deref(),
        }
    }

    fn find<T>(
        &self,
        own: impl Fn(&'a SecurityContext) -> Option<T>,
        of_pod: impl Fn(&'a PodSecurityContext) -> Option<T>,
    ) -> Option<T> {
        self.own.and_then(own).or_else(|| self.of_pod.and_then(of_pod))
    }

    /// The user of the container, if one is set.
    pub(super) fn user(&self, image: Option<&Image>, node: &NodeFacts) -> Result<Option<User>, SpecError> {
        let uid = self.find(|own| own.run_as_user, |of_pod| of_pod.run_as_user);
        let gid = self.find(|own| own.run_as_group, |of_pod| of_pod.run_as_group);
        let not_root = self.find(|own| own.run_as_non_root, |of_pod| of_pod.run_as_non_root);
        if uid.is_none() && not_root == Some(true) {
            match image {
                Some(image) => image_is_not_root(image)?,
                None if !node.has_images && node.is_root => {
                    return Err(not_root_because("processes of this node run as root"));
                }
                None => {}
            }
        }
        if uid.is_none() && gid.is_none() {
            return Ok(None);
        }
        let user = User {
            uid: match uid {
                Some(uid) => Some(number(uid, "runAsUser")?),
                None => image.and_then(|image| first(&image.user).parse().ok()),
            },
            gid: gid.map(|gid| number(gid, "runAsGroup")).transpose()?,
        };
        if user.uid == Some(0) && not_root == Some(true) {
            return Err(SpecError::config(
                "securityContext: runAsNonRoot forbids the user 0; set runAsUser to another one".to_owned(),
            ));
        }
        Ok(Some(user))
    }

    /// The name of the image's user, if the contexts set only a group. Only the runtime can look the name up.
    pub(super) fn user_name(&self, image: Option<&Image>) -> Option<String> {
        self.find(|own| own.run_as_group, |of_pod| of_pod.run_as_group)?;
        let uid = self.find(|own| own.run_as_user, |of_pod| of_pod.run_as_user);
        let user = first(&image?.user);
        let is_name = !matches!(user, "" | "root") && user.parse::<u32>().is_err();
        (uid.is_none() && is_name).then(|| user.to_owned())
    }

    /// The security options for a container engine.
    pub(super) fn options(&self) -> Result<SecurityOptions, SpecError> {
        let capabilities = self.own.and_then(|own| own.capabilities.as_ref());
        let named = |names: &[String]| names.iter().map(|name| bare(name)).collect();
        let says = |field: fn(&SecurityContext) -> Option<bool>| self.own.and_then(field);
        Ok(SecurityOptions {
            privileged: is_privileged(self.own),
            added_capabilities: capabilities.map_or_else(Vec::new, |capabilities| named(&capabilities.add)),
            dropped_capabilities: capabilities
                .map_or_else(Vec::new, |capabilities| named(&capabilities.drop)),
            read_only_root: says(|own| own.read_only_root_filesystem) == Some(true),
            no_new_privileges: says(|own| own.allow_privilege_escalation) == Some(false),
            seccomp: self.seccomp()?,
            groups: self.groups()?,
        })
    }

    /// The supplementary groups of the container.
    pub(super) fn groups(&self) -> Result<Vec<u32>, SpecError> {
        let groups = self.of_pod.into_iter().flat_map(|of_pod| {
            let of_volumes = of_pod.fs_group.iter().map(|group| (*group, "fsGroup"));
            let more = of_pod.supplemental_groups.iter();
            of_volumes.chain(more.map(|group| (*group, "supplementalGroups")))
        });
        groups.map(|(group, field)| number(group, field)).collect()
    }

    fn seccomp(&self) -> Result<Seccomp, SpecError> {
        let profile = self.find(
            |own| own.seccomp_profile.as_ref(),
            |of_pod| of_pod.seccomp_profile.as_ref(),
        );
        match profile.map(|profile| profile.r#type.as_str()) {
            None | Some("") => Ok(Seccomp::Unset),
            Some("RuntimeDefault") => Ok(Seccomp::RuntimeDefault),
            Some("Unconfined") => Ok(Seccomp::Unconfined),
            Some(other) => Err(SpecError::config(format!(
                "securityContext.seccompProfile.type: {other:?} is not known to this agent; use RuntimeDefault or Unconfined"
            ))),
        }
    }
}

/// The group that owns the pod's volumes, if one is set and its containers can be in it.
pub(super) fn group_of_volumes(pod: &Pod, node: &NodeFacts) -> Option<u32> {
    let joins_group = node.runs_image(pod) || node.is_root;
    if !joins_group {
        return None;
    }
    let context = pod.spec.as_ref()?.security_context.as_deref()?;
    u32::try_from(context.fs_group?).ok()
}

/// The `runAsUser` that all containers of the pod have, unless it is root: a program that starts as root may become any user.
pub(super) fn only_user(pod: &Pod) -> Option<u32> {
    let spec = pod.spec.as_deref()?;
    let mut users = spec
        .init_containers
        .iter()
        .chain(&spec.containers)
        .map(|container| {
            Contexts::new(pod, container).find(|own| own.run_as_user, |of_pod| of_pod.run_as_user)
        });
    let user = users.next()??;
    u32::try_from(user)
        .ok()
        .filter(|_| user != 0 && users.all(|other| other == Some(user)))
}

/// Whether the containers of a pod have supplementary groups.
pub(super) fn has_groups(spec: &PodSpec) -> bool {
    let context = spec.security_context.as_deref();
    context.is_some_and(|context| context.fs_group.is_some() || !context.supplemental_groups.is_empty())
}

/// Whether a container is privileged.
pub(super) fn is_privileged(own: Option<&SecurityContext>) -> bool {
    own.and_then(|own| own.privileged) == Some(true)
}

/// The name of a capability, as engines expect it.
fn bare(name: &str) -> String {
    let name = name.to_ascii_uppercase();
    name.strip_prefix("CAP_").unwrap_or(&name).to_owned()
}

fn number(number: i64, field: &str) -> Result<u32, SpecError> {
    u32::try_from(number).map_err(|_| {
        SpecError::config(format!(
            "securityContext.{field}: {number} is not a valid ID of a user or group"
        ))
    })
}

/// The user in `USER:GROUP`.
fn first(user: &str) -> &str {
    user.split(':').next().unwrap_or_default()
}

/// Checks that the user of an image is certainly not root.
fn image_is_not_root(image: &Image) -> Result<(), SpecError> {
    let user = first(&image.user);
    match user.parse::<u32>() {
        Ok(0) => Err(not_root_because("the image runs as root")),
        Ok(_) => Ok(()),
        Err(_) if user.is_empty() => Err(not_root_because("the image runs as root")),
        Err(_) => Err(not_root_because(
            "the image names its user by a name, which may be that of root",
        )),
    }
}

fn not_root_because(problem: &str) -> SpecError {
    SpecError::config(format!("securityContext: runAsNonRoot: {problem}; set runAsUser"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pod::testing::{node, pod};

    fn check<T>(
        of_pod: &str,
        own: &str,
        look: impl Fn(Contexts<'_>) -> Result<T, SpecError>,
    ) -> Result<T, String> {
        let pod = pod(&format!(
            r#"{{"spec": {{"securityContext": {{{of_pod}}},
                "containers": [{{"name": "a", "securityContext": {{{own}}}}}]}}}}"#
        ));
        let spec = &pod.spec.as_ref().unwrap().containers[0];
        look(Contexts::new(&pod, spec)).map_err(|refusal| refusal.message)
    }

    fn user(of_pod: &str, own: &str, is_root: bool) -> Result<Option<User>, String> {
        let node = NodeFacts { is_root, ..node() };
        check(of_pod, own, |contexts| contexts.user(None, &node))
    }

    #[test]
    fn the_containers_user_overrides_the_pods() {
        let some = |uid, gid| Ok(Some(User { uid, gid }));
        let of_pod = r#""runAsUser": 5, "runAsGroup": 6"#;
        let own = r#""runAsUser": 7, "runAsNonRoot": true"#;
        assert_eq!(user(of_pod, own, true), some(Some(7), Some(6)));
        assert_eq!(user("", own, true), some(Some(7), None));
        assert_eq!(user("", "", true), Ok(None));
    }

    #[test]
    fn run_as_non_root_is_enforced() {
        let own = r#""runAsNonRoot": true"#;
        let refusal = user(r#""runAsUser": 0"#, own, true).unwrap_err();
        assert!(refusal.contains("runAsNonRoot forbids"), "{refusal}");
        let refusal = user("", own, true).unwrap_err();
        assert!(
            refusal.contains("processes of this node run as root"),
            "{refusal}"
        );
        assert_eq!(user("", own, false), Ok(None));
    }

    #[test]
    fn a_group_alone_leaves_the_user_of_the_image() {
        let own = r#""runAsGroup": 3, "runAsNonRoot": true"#;
        let of = |user: &str| {
            let image = Image {
                user: user.to_owned(),
                ..Image::default()
            };
            check("", own, |contexts| contexts.user(Some(&image), &node()))
        };
        let expected = User {
            uid: Some(1000),
            gid: Some(3),
        };
        assert_eq!(of("1000:1000"), Ok(Some(expected)));
        assert!(of("nobody").is_err() && of("").is_err());
        let group = r#""runAsGroup": 3"#;
        for (own, user, uid, name) in [
            (group, "app:staff", None, Some("app")),
            (group, "7", Some(7), None),
            (group, "", None, None),
            (group, "root", None, None),
            (r#""runAsGroup": 3, "runAsUser": 5"#, "app", Some(5), None),
            ("", "app", None, None),
        ] {
            let image = Image {
                user: user.to_owned(),
                ..Image::default()
            };
            let found = check("", own, |contexts| {
                let uid = contexts.user(Some(&image), &node())?.and_then(|user| user.uid);
                Ok((uid, contexts.user_name(Some(&image))))
            });
            assert_eq!(found, Ok((uid, name.map(str::to_owned))), "{own} {user}");
        }
    }

    #[test]
    fn rights_are_those_of_the_container_with_the_groups_of_its_pod() {
        let options = |of_pod, own| check(of_pod, own, |contexts| contexts.options());
        assert_eq!(options("", ""), Ok(SecurityOptions::default()));
        let restricted = r#""allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true,
            "capabilities": {"drop": ["ALL"], "add": ["CAP_CHOWN", "kill"]}"#;
        let expected = SecurityOptions {
            added_capabilities: vec!["CHOWN".to_owned(), "KILL".to_owned()],
            dropped_capabilities: vec!["ALL".to_owned()],
            read_only_root: true,
            no_new_privileges: true,
            seccomp: Seccomp::RuntimeDefault,
            groups: vec![3, 4],
            ..SecurityOptions::default()
        };
        let of_pod =
            r#""fsGroup": 3, "supplementalGroups": [4], "seccompProfile": {"type": "RuntimeDefault"}"#;
        assert_eq!(options(of_pod, restricted), Ok(expected));
        assert!(options("", r#""privileged": true"#).unwrap().privileged);
        let own = r#""seccompProfile": {"type": "Localhost", "localhostProfile": "a.json"}"#;
        assert!(options(of_pod, own).unwrap_err().contains("Localhost"));
    }
}
