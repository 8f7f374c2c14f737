//! Decides which stored objects a project may change, and which it removes.

use crate::output::names::reference_to;
use crate::verbs::apply::was_applied;
use crate::verbs::import::compose::{PROJECT_LABEL, SERVICE_LABEL};
use anyhow::{Result, bail};
use bosun_core::kinds::job;
use bosun_core::kinds::service::ALIASES_ANNOTATION;
use bosun_proto::pod_runtime::IMAGE_CLASS;
use bosun_proto::{Kind, Object};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// What the cluster shall have.
pub(super) struct Project {
    pub(super) name: String,
    pub(super) namespace: String,
    /// In the order in which to apply them.
    pub(super) objects: Vec<Value>,
    /// The services of the profiles that are off.
    pub(super) inactive: BTreeSet<String>,
}

impl Project {
    /// Refuses to start the project in a namespace that nobody has named, while another one has it.
    pub(super) fn check_only_copy(&self, everywhere: &[Object]) -> Result<()> {
        let copies = everywhere
            .iter()
            .filter(|object| self.has_label(object) || self.is_imported(object));
        let namespaces: BTreeSet<&String> = copies.map(|object| &object.metadata().namespace).collect();
        match namespaces.first() {
            Some(other) if !namespaces.contains(&self.namespace) => bail!(
                "namespace {other} already has services of {}; add -n {other} to update them, or -n {} if you want a second copy, or they \
                 belong to another project",
                self.name,
                self.namespace
            ),
            Some(_) | None => Ok(()),
        }
    }

    /// Refuses to take a port or a domain from another namespace or project.
    pub(super) fn check_addresses(&self, everywhere: &[Object]) -> Result<()> {
        let wanted: Vec<String> = self.objects.iter().flat_map(addresses).collect();
        for other in everywhere
            .iter()
            .filter(|object| matches!(object.kind(), Kind::Service | Kind::Ingress))
        {
            let namespace = &other.metadata().namespace;
            let is_own =
                *namespace == self.namespace && (self.has_label(other) || self.wanted(other).is_some());
            if let Some(address) = addresses(&other.to_json())
                .iter()
                .find(|address| !is_own && wanted.contains(address))
            {
                bail!(
                    "{} in namespace {namespace} already has {address}; publish another one, or add --no-ports",
                    reference_to(other)
                );
            }
        }
        Ok(())
    }

    /// Refuses to change an object, or to share a claim, that belongs to something else.
    pub(super) fn check_owners(&self, stored: &[Object]) -> Result<()> {
        for object in stored.iter().filter(|object| !self.has_label(object)) {
            let Some(wanted) = self.wanted(object) else {
                continue;
            };
            let is_adopted = !object.metadata().labels.contains_key(PROJECT_LABEL)
                && match object.kind() {
                    Kind::Deployment => self.is_imported(object),
                    Kind::Service => object.to_json()["spec"]["selector"] == wanted["spec"]["selector"],
                    Kind::PersistentVolumeClaim => !stored.iter().any(|other| {
                        let is_foreign = matches!(other.kind(), Kind::Deployment | Kind::StatefulSet)
                            && !self.has_label(other)
                            && !self.is_imported(other);
                        is_foreign && claims(&other.to_json()).contains(&object.metadata().name)
                    }),
                    _ => false,
                };
            if !is_adopted {
                bail!(
                    "{} in namespace {} does not belong to {}, so nothing was deployed; name another namespace with -n, or rename it in the file",
                    reference_to(object),
                    self.namespace,
                    self.name
                );
            }
        }
        Ok(())
    }

    /// Refuses to give a service new storage in place of that with its data, as after a volume or a directory was renamed. `is_new` tells
    /// whether no deploy has used a claim, or this path in it.
    pub(super) fn check_mounts(&self, stored: &[Object], is_new: impl Fn(&str, &str) -> bool) -> Result<()> {
        for (object, wanted) in stored
            .iter()
            .filter_map(|object| Some((object, self.wanted(object)?)))
        {
            let before = claim_mounts(&object.to_json());
            for (at, (claim, path)) in claim_mounts(wanted)
                .iter()
                .filter(|(_, (claim, path))| is_new(claim, path))
            {
                if let Some((old_claim, old_path)) =
                    before.get(at).filter(|old| (&old.0, &old.1) != (claim, path))
                {
                    bail!(
                        "{} has its data for {at} in pvc/{old_claim}:{old_path}, but the file now names pvc/{claim}:{path}, so nothing was deployed; \
                         keep the old name, or add --force to go on without that data, which stays for `bosun cp`",
                        reference_to(object)
                    );
                }
            }
        }
        Ok(())
    }

    /// What a deploy has made, and the file no longer has. Claims, Secrets and images are not among it.
    pub(super) fn gone<'a>(&self, stored: &'a [Object]) -> Vec<&'a Object> {
        const KINDS: [Kind; 6] = [
            Kind::Deployment,
            Kind::CronJob,
            Kind::Job,
            Kind::Service,
            Kind::Ingress,
            Kind::NetworkPolicy,
        ];
        let is_gone = |object: &Object| {
            let metadata = object.metadata();
            let is_inactive = metadata
                .labels
                .get(SERVICE_LABEL)
                .is_some_and(|service| self.inactive.contains(service));
            // The Jobs of CronJobs and of `bosun run` have the labels, too.
            let is_made = was_applied(metadata);
            KINDS.contains(&object.kind())
                && self.has_label(object)
                && is_made
                && !is_inactive
                && self.wanted(object).is_none()
        };
        let is_retry_of_gone = |retry: &Object| {
            let name = job::retry::first_name(retry.metadata());
            retry.kind() == Kind::Job
                && stored
                    .iter()
                    .any(|first| first.kind() == Kind::Job && first.metadata().name == name && is_gone(first))
        };
        stored
            .iter()
            .filter(|object| is_gone(object) || is_retry_of_gone(object))
            .collect()
    }

    /// Whether something that is gone has to go before the rest is applied, as after a service was renamed. Otherwise two databases
    /// would run on one directory, or two Services would want one port or name.
    pub(super) fn is_in_the_way(&self, gone: &Object, stored: &[Object]) -> bool {
        let json = gone.to_json();
        let written = if gone.kind() == Kind::Deployment {
            written_claims(&json)
        } else {
            Vec::new()
        };
        let is_new = |wanted: &&Value| !stored.iter().any(|object| is_same(wanted, object));
        let mut new_services = self
            .objects
            .iter()
            .filter(|wanted| wanted["kind"] == "Deployment")
            .filter(is_new);
        let mut aliases = self
            .objects
            .iter()
            .filter_map(|wanted| wanted["metadata"]["annotations"][ALIASES_ANNOTATION].as_str())
            .flat_map(|names| names.split(", "));
        (gone.kind() == Kind::Service && aliases.any(|alias| alias == gone.metadata().name))
            || new_services.any(|wanted| written_claims(wanted).iter().any(|claim| written.contains(claim)))
            || self
                .objects
                .iter()
                .flat_map(addresses)
                .any(|address| addresses(&json).contains(&address))
    }

    /// The Secrets and images of the project that neither the file nor a stored workload or revision names.
    pub(super) fn unused<'a>(&self, stored: &'a [Object]) -> Vec<&'a Object> {
        let (content, users): (Vec<_>, Vec<_>) = stored
            .iter()
            .partition(|object| matches!(object.kind(), Kind::Secret | Kind::LoadedImage));
        // The names end with a digest, so no other text has them by chance.
        let texts = users.iter().map(|object| object.to_json()["spec"].to_string());
        let texts: Vec<String> = texts.chain(self.objects.iter().map(Value::to_string)).collect();
        let is_unused = |object: &&Object| {
            self.has_label(object) && !texts.iter().any(|text| text.contains(&object.metadata().name))
        };
        content.into_iter().filter(is_unused).collect()
    }

    /// Where clients reach the project.
    pub(super) fn address_lines(&self, stored: &[Object]) -> Vec<String> {
        let mut lines = Vec::new();
        for object in stored.iter().filter(|object| self.has_label(object)) {
            let json = object.to_json();
            let service = json["metadata"]["labels"][SERVICE_LABEL]
                .as_str()
                .unwrap_or_default();
            let nodes = items(&json["status"]["loadBalancer"]["ingress"])
                .filter_map(|entry| entry["ip"].as_str().or(entry["hostname"].as_str()));
            let nodes = Some(nodes.collect::<Vec<_>>().join(", ")).filter(|nodes| !nodes.is_empty());
            lines.extend(addresses(&json).iter().map(|address| match object.kind() {
                Kind::Ingress => format!("  {service}: https://{address}"),
                _ => format!(
                    "  {service}: {address} of {}",
                    nodes.as_deref().unwrap_or("no node yet")
                ),
            }));
        }
        lines
    }

    pub(super) fn has_label(&self, object: &Object) -> bool {
        object.metadata().labels.get(PROJECT_LABEL) == Some(&self.name)
    }

    /// What the file has in place of a stored object.
    pub(super) fn wanted(&self, object: &Object) -> Option<&Value> {
        self.objects.iter().find(|wanted| is_same(wanted, object))
    }

    /// Whether `import compose` of 0.6.0, which wrote no labels, may have made this Deployment from a service of the file.
    fn is_imported(&self, object: &Object) -> bool {
        let Some(wanted) = self
            .wanted(object)
            .filter(|wanted| wanted["kind"] == "Deployment")
        else {
            return false;
        };
        let spec = &object.to_json()["spec"];
        let pod = &spec["template"]["spec"];
        !object.metadata().labels.contains_key(PROJECT_LABEL)
            && spec["selector"] == wanted["spec"]["selector"]
            && pod["runtimeClassName"] == IMAGE_CLASS
            && pod["enableServiceLinks"] == false
    }
}

pub(super) fn is_same(wanted: &Value, object: &Object) -> bool {
    wanted["kind"] == object.kind().info().kind
        && wanted["metadata"]["name"] == object.metadata().name.as_str()
}

/// The ports that a Service publishes, or the domains of an Ingress.
pub(super) fn addresses(object: &Value) -> Vec<String> {
    let spec = &object["spec"];
    let ports = items(&spec["ports"]).filter(|_| spec["type"] == "LoadBalancer");
    let ports = ports.map(|port| {
        format!(
            "{} port {}",
            port["protocol"].as_str().unwrap_or("TCP"),
            port["port"]
        )
    });
    ports
        .chain(items(&spec["rules"]).filter_map(|rule| Some(rule["host"].as_str()?.to_owned())))
        .collect()
}

fn claims(workload: &Value) -> Vec<String> {
    let volumes = items(&workload["spec"]["template"]["spec"]["volumes"]);
    volumes
        .filter_map(|volume| Some(volume["persistentVolumeClaim"]["claimName"].as_str()?.to_owned()))
        .collect()
}

/// The claim and the path in it, by where the container has them.
fn claim_mounts(workload: &Value) -> BTreeMap<String, (String, String)> {
    let claims = claims(workload);
    let text = |mount: &Value, field: &str| mount[field].as_str().unwrap_or_default().to_owned();
    let mounts = items(&workload["spec"]["template"]["spec"]["containers"][0]["volumeMounts"])
        .filter(|mount| claims.contains(&text(mount, "name")));
    mounts
        .map(|mount| {
            (
                text(mount, "mountPath"),
                (text(mount, "name"), text(mount, "subPath")),
            )
        })
        .collect()
}

/// The import names each volume like its claim.
fn written_claims(workload: &Value) -> Vec<String> {
    let mounts = &workload["spec"]["template"]["spec"]["containers"][0]["volumeMounts"];
    let is_written = |claim: &String| {
        items(mounts).any(|mount| mount["name"] == claim.as_str() && mount["readOnly"] != true)
    };
    claims(workload).into_iter().filter(is_written).collect()
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}
