//! Converts a whole project: gives each service its objects, in the order of `depends_on`, and says what is left to do.

use super::super::name_part;
use super::container;
use super::fields::{self, Service, remaining};
use super::mounts::{FILES_CLAIM, PodVolumes, Storage};
use super::network::{self, Network};
use anyhow::{Context as _, Result, ensure};
use bosun_core::kinds::depends_on::{DEPENDS_ON_ANNOTATION, FILLED_ANNOTATION};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// Leaves room for suffixes within the 63 characters of a label.
const NAME_MAX: usize = 45;
const CLAIM: &str = "PersistentVolumeClaim";
/// A volume of Docker has no size, and a local claim may hold more than it requests.
const CLAIM_SIZE: &str = "1Gi";
const COMPLETED: &str = "service_completed_successfully";

pub(super) struct Input {
    /// The output of `docker compose config --format json`.
    pub(super) json: Vec<u8>,
    pub(super) directory: PathBuf,
    /// The command that calls Compose for this project.
    pub(super) compose: Vec<String>,
}

#[derive(Default)]
pub(super) struct Converted {
    pub(super) objects: Vec<Value>,
    pub(super) warnings: Vec<String>,
    pub(super) errors: Vec<String>,
    pub(super) notes: Vec<String>,
}

/// The top level of a project.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Definitions {
    name: String,
    services: BTreeMap<String, Map<String, Value>>,
    networks: BTreeMap<String, Value>,
    volumes: BTreeMap<String, Value>,
    pub(super) secrets: BTreeMap<String, Value>,
    pub(super) configs: BTreeMap<String, Value>,
}

#[derive(Deserialize)]
struct Dependency {
    condition: String,
}

/// The names of objects, by their kind and by what they are made from.
#[derive(Default)]
pub(super) struct Names {
    by_origin: BTreeMap<(&'static str, String), String>,
    taken: BTreeSet<(&'static str, String)>,
}

impl Names {
    /// A valid name like `wanted` that nothing else has, and whether it is new.
    pub(super) fn of(&mut self, kind: &'static str, origin: &str, wanted: &str) -> (String, bool) {
        if let Some(name) = self.by_origin.get(&(kind, origin.to_owned())) {
            return (name.clone(), false);
        }
        let plain = name_part(wanted, NAME_MAX).unwrap_or_else(|| "unnamed".to_owned());
        let mut candidates =
            std::iter::once(plain.clone()).chain((2..).map(|number| format!("{plain}-{number}")));
        let name = candidates
            .find(|name| self.taken.insert((kind, name.clone())))
            .unwrap_or_default();
        self.by_origin.insert((kind, origin.to_owned()), name.clone());
        (name, true)
    }
}

/// A service whose pod is complete, apart from its volumes.
struct Draft {
    service: Service,
    pod: Value,
    volumes: PodVolumes,
    dependencies: BTreeMap<String, Dependency>,
    /// The objects that come before its workload.
    objects: Vec<Value>,
}

struct Project<'a> {
    name: &'a str,
    names: Names,
    network: Network,
    storage: Storage<'a>,
    /// The services that others wait for until they have completed, with the name of their Job once that is known.
    jobs: BTreeMap<String, String>,
    /// The images that Compose builds.
    built: BTreeSet<String>,
    /// The option that commands need for the namespace.
    scope: String,
}

pub(super) fn convert(input: Input, namespace: Option<&str>) -> Result<Converted> {
    const WRONG: &str =
        "this is not the output of `docker compose config --format json`; give a Compose file by its name";
    let text = bosun_yaml::decode(&input.json).ok().context(WRONG)?;
    let mut json: Value = serde_json::from_str(&text).context(WRONG)?;
    fields::unescape(&mut json);
    let mut definitions: Definitions = serde_json::from_value(json).context(WRONG)?;
    ensure!(
        !definitions.services.is_empty(),
        "the project has no service; if they belong to a profile, add --profile NAME"
    );
    let services = std::mem::take(&mut definitions.services);
    let mut project = Project {
        name: &definitions.name,
        names: Names {
            taken: [
                ("Service", "kubernetes".to_owned()),
                (CLAIM, FILES_CLAIM.to_owned()),
            ]
            .into(),
            ..Names::default()
        },
        network: Network::default(),
        storage: Storage {
            definitions: &definitions,
            directory: &input.directory,
            objects: Vec::new(),
            copies: BTreeMap::new(),
        },
        jobs: BTreeMap::new(),
        built: BTreeSet::new(),
        scope: namespace.map(|name| format!(" -n {name}")).unwrap_or_default(),
    };
    let mut drafts = project.draft_all(services);
    share_nodes(&mut drafts);
    let claims: BTreeSet<&String> = drafts.values().flat_map(|draft| &draft.volumes.claims).collect();
    let mut converted = Converted {
        objects: claims.into_iter().map(|name| claim(name)).collect(),
        ..Converted::default()
    };
    converted.objects.append(&mut project.storage.objects);
    while let Some((_, draft)) = drafts.pop_first() {
        project.finish(draft, &mut drafts, &mut converted);
    }
    converted
        .warnings
        .extend(project.network.warnings(&definitions.networks));
    for (name, volume) in &definitions.volumes {
        if remaining(volume, "")
            .iter()
            .any(|key| key != "name" && volume[key] != "local")
        {
            converted.warnings.push(format!(
                "volume {name}: its settings are left out, so it becomes an empty directory on one node; write a PersistentVolume for other storage"
            ));
        }
    }
    for object in &mut converted.objects {
        object["metadata"]["namespace"] = json!(namespace);
        fields::prune(object);
    }
    converted.notes = project.notes(&input.compose, !definitions.volumes.is_empty());
    Ok(converted)
}

impl Project<'_> {
    fn draft_all(&mut self, services: BTreeMap<String, Map<String, Value>>) -> BTreeMap<String, Draft> {
        // A service whose name is valid has to keep it, whatever the others are called.
        for name in services
            .keys()
            .filter(|name| name_part(name, NAME_MAX).as_ref() == Some(name))
        {
            self.names.of("Service", name, name);
        }
        let drafts = services.into_iter().map(|(name, fields)| {
            let (label, _) = self.names.of("Service", &name, &name);
            (name.clone(), self.draft(Service::new(name, label, fields)))
        });
        drafts.collect()
    }

    fn draft(&mut self, mut service: Service) -> Draft {
        let image = self.image(&mut service);
        let (mut pod, credentials) = container::pod(&mut service, &image);
        pod["hostname"] = json!(self.network.add(&mut service));
        network::configure(&mut service, &mut pod);
        let volumes = self
            .storage
            .volumes_of(&mut service, &mut self.names, &pod["containers"][0]);
        let mut objects = Vec::new();
        if !credentials.is_empty() {
            let (name, _) = self
                .names
                .of("Secret", &service.name, &format!("{}-env", service.label));
            pod["containers"][0]["envFrom"] = json!([{"secretRef": {"name": name}}]);
            objects.push(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": credentials}));
        }
        let dependencies: BTreeMap<String, Dependency> = service.take("depends_on");
        let awaited = dependencies
            .iter()
            .filter(|(_, dependency)| dependency.condition == COMPLETED);
        self.jobs
            .extend(awaited.map(|(name, _)| (name.clone(), String::new())));
        // Compose has selected the service already.
        service.take::<Value>("profiles");
        Draft {
            service,
            pod,
            volumes,
            dependencies,
            objects,
        }
    }

    fn image(&mut self, service: &mut Service) -> String {
        let image = service.take_text(&["image"]);
        if service.take::<Value>("build").is_null() {
            if image.is_none() {
                service.refuse("it has neither `image` nor `build`; give one, or remove the service");
            }
            return image.unwrap_or_default();
        }
        let image = image.unwrap_or_else(|| format!("{}-{}", self.name, service.name));
        self.built.insert(image.clone());
        image
    }

    /// Adds the objects of a service, after those of the `others` that it depends on.
    fn finish(&mut self, mut draft: Draft, others: &mut BTreeMap<String, Draft>, converted: &mut Converted) {
        let mut awaited = Vec::from_iter(draft.volumes.needs_copy.then(|| format!("pvc/{FILES_CLAIM}")));
        for (name, dependency) in &draft.dependencies {
            if let Some(first) = others.remove(name) {
                self.finish(first, others, converted);
            }
            // An optional dependency may belong to a profile that is off.
            if let Some(label) = self.names.by_origin.get(&("Service", name.clone())) {
                awaited.push(match self.jobs.get(name) {
                    Some(job) => format!("job/{job}"),
                    None if dependency.condition == "service_healthy" => format!("deployment/{label}"),
                    None => format!("deployment/{label}=started"),
                });
            }
        }
        let claims = draft.volumes.claims.iter();
        let claims = claims.map(|claim| {
            (
                claim.clone(),
                json!({"persistentVolumeClaim": {"claimName": claim}}),
            )
        });
        draft.volumes.volumes.extend(claims);
        for (name, volume) in &mut draft.volumes.volumes {
            volume["name"] = json!(name);
        }
        draft.pod["volumes"] = draft.volumes.volumes.values().cloned().collect();
        draft.pod["containers"][0]["volumeMounts"] = json!(draft.volumes.mounts);
        let mut workload = if self.jobs.contains_key(&draft.service.name) {
            self.job(&mut draft)
        } else {
            self.add_services(&mut draft);
            deployment(&mut draft)
        };
        let awaited = Some(awaited.join(", ")).filter(|text| !text.is_empty());
        workload["metadata"]["annotations"] = json!({DEPENDS_ON_ANNOTATION: awaited});
        workload["spec"]["template"] =
            json!({"metadata": {"labels": {"app": draft.service.label}}, "spec": draft.pod});
        draft.service.warn_of_the_rest();
        converted
            .objects
            .extend(draft.objects.into_iter().chain([workload]));
        converted.warnings.append(&mut draft.service.warnings);
        converted.errors.append(&mut draft.service.errors);
    }

    fn add_services(
        &mut self,
        Draft {
            service,
            pod,
            objects,
            ..
        }: &mut Draft,
    ) {
        objects.push(self.network.internal(service, pod));
        let ports = self.network.published(service, &self.scope);
        if !ports.is_empty() {
            let wanted = format!("{}-published", service.label);
            let (name, _) = self
                .names
                .of("Service", &format!("{}/ports", service.name), &wanted);
            let spec = json!({"type": "LoadBalancer", "selector": {"app": service.label}, "ports": ports});
            objects.push(
                json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}),
            );
        }
    }

    fn job(&mut self, Draft { service, pod, .. }: &mut Draft) -> Value {
        let restart = service.take_text(&["restart"]).unwrap_or_default();
        let retries = match restart.strip_prefix("on-failure") {
            Some(count) => count.trim_start_matches(':').parse().ok(),
            None => Some(0),
        };
        pod["restartPolicy"] = json!("Never");
        // A Job cannot be changed. With a new name, a changed migration runs again, and the services wait for that run.
        fields::prune(pod);
        let [first, second, third, ..] = bosun_identity::sha256(pod.to_string().as_bytes());
        let name = format!("{}-{first:02x}{second:02x}{third:02x}", service.label);
        self.jobs.insert(service.name.clone(), name.clone());
        let metadata = json!({"name": name, "labels": {"app": service.label}});
        json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": {"backoffLimit": retries}})
    }

    fn notes(&self, compose: &[String], has_volumes: bool) -> Vec<String> {
        let (scope, mut notes) = (&self.scope, Vec::new());
        if !self.built.is_empty() {
            let (compose, images) = (shell_words(compose), shell_words(&self.built));
            notes.push(format!("Build the images, and bring them into the cluster:\n  {compose} build\n  docker save {images} | bosun image load -{scope}"));
        }
        let copies = &self.storage.copies;
        if !copies.is_empty() {
            notes.push("Apply the manifests, and then copy the mounted directories. Their services wait for the last command:".to_owned());
            let outermost = copies
                .iter()
                .filter(|(path, _)| !path.ancestors().skip(1).any(|above| copies.contains_key(above)));
            notes.extend(outermost.map(|(_, words)| format!("  bosun cp {}{scope}", shell_words(words))));
            notes.push(format!(
                "  bosun annotate pvc {FILES_CLAIM} {FILLED_ANNOTATION}=true{scope}"
            ));
        }
        if has_volumes {
            notes.push("The claims of named volumes begin empty, without Docker's data or the image's files. Restore a dump, or use `bosun cp`.".to_owned());
        }
        if !self.jobs.is_empty() {
            notes.push("A Job runs again when its service has changed, or after you have deleted it, and not with each apply.".to_owned());
        }
        if scope.is_empty() {
            notes.push("Give each project its own namespace (-n NAME), because objects of the same name replace each other.".to_owned());
        }
        notes
    }
}

fn deployment(
    Draft {
        service,
        pod,
        volumes,
        ..
    }: &mut Draft,
) -> Value {
    if let Some(policy) = service
        .take_text(&["restart"])
        .filter(|policy| !matches!(policy.as_str(), "always" | "unless-stopped"))
    {
        service.warn(&format!("restart: {policy} is left out: the container restarts whenever it ends; make it a Job if it should run once"));
    }
    if service
        .take_text(&["deploy.mode"])
        .is_some_and(|mode| mode != "replicated")
    {
        service.warn(
            "deploy.mode is left out: for one pod on each node, change the Deployment into a DaemonSet",
        );
    }
    let scale: Option<u32> = service.take("scale");
    let mut replicas = service.take::<Option<u32>>("deploy.replicas").or(scale);
    if volumes.writes_to_claim && replicas > Some(1) {
        service.warn("it gets one replica, because it writes to a volume; raise `replicas` if its copies can share the files");
        replicas = None;
    }
    // In a rolling update, two pods would write to the claim, or need the same port of the node.
    let strategy = (volumes.writes_to_claim || pod["hostNetwork"] == true).then_some("Recreate");
    let spec = json!({"replicas": replicas, "selector": {"matchLabels": {"app": service.label}}, "strategy": {"type": strategy}});
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": service.label}, "spec": spec})
}

fn claim(name: &str) -> Value {
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": CLAIM_SIZE}}});
    json!({"apiVersion": "v1", "kind": CLAIM, "metadata": {"name": name}, "spec": spec})
}

/// A claim gets the node of its first pod. So that no pod needs claims on two nodes, all pods that are connected by claims list one of them.
fn share_nodes(drafts: &mut BTreeMap<String, Draft>) {
    let mut groups: Vec<BTreeSet<String>> = Vec::new();
    for own in drafts.values().map(|draft| &draft.volumes.claims) {
        let connected = groups.extract_if(.., |group| !group.is_disjoint(own));
        let group = connected.flatten().chain(own.iter().cloned()).collect();
        groups.push(group);
    }
    for group in groups {
        let users = |claim: &String| {
            drafts
                .values()
                .filter(|draft| draft.volumes.claims.contains(claim))
                .count()
        };
        // `bosun cp` is the first pod of the claim with the directories.
        let common = group
            .iter()
            .max_by_key(|claim| (*claim == FILES_CLAIM, users(claim)));
        for draft in drafts
            .values_mut()
            .filter(|draft| !draft.volumes.claims.is_disjoint(&group))
        {
            draft.volumes.claims.extend(common.cloned());
        }
    }
}

fn shell_words<'a>(words: impl IntoIterator<Item = &'a String>) -> String {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "-_./:=@".contains(character);
    let quoted = words.into_iter().map(|word| {
        if word.chars().all(is_plain) {
            word.clone()
        } else {
            format!("'{}'", word.replace('\'', "'\\''"))
        }
    });
    quoted.collect::<Vec<_>>().join(" ")
}
