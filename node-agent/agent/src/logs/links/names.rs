//! The names of links, from which collectors read the pod, its namespace and the container. Source: the kubelet.

use std::fmt::Write as _;
use std::path::PathBuf;

use bosun_proto::meta_v1::ObjectMeta;
use bosun_runtime::ContainerId;
use ring::digest::{SHA256, digest};

/// The longest name of a file, in bytes (NAME_MAX).
const NAME_BYTES_MAX: usize = 255;

/// The two links to the output of one run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LinkNames {
    /// The path below `pods`. That link leads to the file.
    pub(super) in_pods: PathBuf,
    /// The name in `containers`. That link leads to the other link.
    pub(super) in_containers: String,
}

impl LinkNames {
    pub(super) fn new(pod: &ObjectMeta, id: &ContainerId) -> Self {
        let ContainerId {
            pod_uid,
            container,
            run,
        } = id;
        let namespace = &pod.namespace;
        // Fluent Bit expects 64 hexadecimal digits, as in the IDs of engines.
        let mut hash = String::new();
        for byte in digest(&SHA256, format!("{pod_uid}/{container}/{run}").as_bytes()).as_ref() {
            write!(hash, "{byte:02x}").expect("a String takes any text");
        }
        let directory = fitting(&format!("{namespace}_"), &pod.name, &format!("_{pod_uid}"));
        Self {
            in_pods: format!("{directory}/{container}/{run}.log").into(),
            in_containers: fitting("", &pod.name, &format!("_{namespace}_{container}-{hash}.log")),
        }
    }
}

/// Cuts the pod's name if the whole is too long for a file.
fn fitting(before: &str, pod: &str, after: &str) -> String {
    let room = NAME_BYTES_MAX.saturating_sub(before.len() + after.len());
    format!("{before}{}{after}", &pod[..pod.floor_char_boundary(room)])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(pod: &str) -> LinkNames {
        let pod = ObjectMeta {
            name: pod.to_owned(),
            namespace: "shop".to_owned(),
            ..ObjectMeta::default()
        };
        let id = ContainerId {
            pod_uid: "u".into(),
            container: "main".into(),
            run: 2,
        };
        LinkNames::new(&pod, &id)
    }

    #[test]
    fn links_have_the_names_of_the_kubelet() {
        let names = names("web");
        assert_eq!(names.in_pods, PathBuf::from("shop_web_u/main/2.log"));
        assert_eq!(
            names.in_containers,
            "web_shop_main-dfe517bd51dfb63adcbbf45f5304f66b8b8046d06f8ba57591a8c0167e9b9a51.log"
        );
    }

    #[test]
    fn only_the_name_of_the_pod_is_cut() {
        let names = names(&"p".repeat(253));
        let directory = format!("shop_{}_u", "p".repeat(248));
        assert_eq!(names.in_pods, PathBuf::from(directory).join("main/2.log"));
        assert_eq!(names.in_containers.len(), NAME_BYTES_MAX);
        assert!(names.in_containers.contains("p_shop_main-"));
    }
}
