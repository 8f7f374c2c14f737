//! Converts a whole project: gives each service its objects, in the order of `depends_on`.

use super::super::{name_part, variables};
use super::fields::{self, Service, digest, remaining, text_of};
use super::images::Image;
use super::mounts::{FILES_CLAIM, PodVolumes, Seed, Storage};
use super::network::{self, Network};
use super::warnings::{self, Concern, Warning};
use super::{container, workloads};
use anyhow::{Context as _, Result, ensure};
use bosun_core::kinds::depends_on::DEPENDS_ON_ANNOTATION;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// The labels of each object: the name of its project, and that of its service.
pub(in crate::verbs) const PROJECT_LABEL: &str = "bosun.dev/project";
pub(in crate::verbs) const SERVICE_LABEL: &str = "bosun.dev/service";
/// Leaves room for suffixes within the 63 characters of a label.
const NAME_MAX: usize = 45;
pub(super) const CLAIM: &str = "PersistentVolumeClaim";
/// A volume of Docker has no size, and a local claim may hold more than it requests.
const CLAIM_SIZE: &str = "1Gi";
const COMPLETED: &str = "service_completed_successfully";

#[derive(Default)]
pub(in crate::verbs) struct Input {
    /// The output of `docker compose config`. Its JSON form would lack `x-bosun`.
    pub(super) config: Vec<u8>,
    pub(super) directory: PathBuf,
    /// All variables that Compose knows.
    pub(super) variables: BTreeMap<String, String>,
    /// The values that Compose has put into the file.
    pub(super) interpolated: Vec<String>,
}

#[derive(Default)]
pub(in crate::verbs) struct Converted {
    /// In the order in which to apply them. They have no namespace.
    pub(in crate::verbs) objects: Vec<Value>,
    /// By their names in pods.
    pub(in crate::verbs) images: BTreeMap<String, Image>,
    /// By claim and the path in it.
    pub(in crate::verbs) seeds: BTreeMap<(String, String), Seed>,
    /// Claims that have to be on one node.
    pub(in crate::verbs) claim_groups: Vec<BTreeSet<String>>,
    pub(super) warnings: Vec<String>,
    pub(super) errors: Vec<String>,
}

/// The top level of a project.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(in crate::verbs) struct Definitions {
    name: String,
    services: BTreeMap<String, Map<String, Value>>,
    networks: BTreeMap<String, Value>,
    pub(super) volumes: BTreeMap<String, Value>,
    pub(super) secrets: BTreeMap<String, Value>,
    pub(super) configs: BTreeMap<String, Value>,
}

impl Definitions {
    pub(in crate::verbs) fn parse(input: &Input) -> Result<Self> {
        const WRONG: &str =
            "this is not the output of `docker compose config`; give a Compose file by its name";
        let text = bosun_yaml::decode(&input.config).ok().context(WRONG)?;
        let mut json = bosun_yaml::documents(&text)
            .ok()
            .context(WRONG)?
            .first()
            .context(WRONG)?
            .to_json();
        // A file that Compose has not read may lack its name, and has short forms that are not understood here.
        ensure!(json["name"].is_string(), WRONG);
        fields::unescape(&mut json);
        let definitions: Self = serde_json::from_value(json).context(WRONG)?;
        ensure!(
            !definitions.services.is_empty(),
            "the project has no service; if they belong to a profile, add --profile NAME"
        );
        Ok(definitions)
    }

    /// The name of the project, as a label and a namespace can have it.
    pub(in crate::verbs) fn project(&self) -> String {
        label_of(&self.name)
    }

    /// Each service with the name of its image in Docker, and whether Compose builds that image.
    pub(in crate::verbs) fn images(&self) -> impl Iterator<Item = (&str, String, bool)> {
        let builds = |fields: &Map<String, Value>| fields.get("build").is_some_and(|build| !build.is_null());
        let name_of = move |(service, fields): (&String, &Map<String, Value>)| {
            let of_build = || {
                if builds(fields) {
                    format!("{}-{service}", self.name)
                } else {
                    String::new()
                }
            };
            fields.get("image").and_then(text_of).unwrap_or_else(of_build)
        };
        // A service may use the image that another one builds.
        let built: Vec<String> = self
            .services
            .iter()
            .filter(|(_, fields)| builds(fields))
            .map(name_of)
            .collect();
        self.services.iter().map(move |service| {
            (
                service.0.as_str(),
                name_of(service),
                built.contains(&name_of(service)),
            )
        })
    }

    /// The values of all variables, except those that stay in their pods.
    fn hidden_values(&self) -> impl Iterator<Item = String> {
        let all = self
            .services
            .values()
            .filter_map(|fields| fields.get("environment")?.as_object())
            .flatten();
        all.filter(|(name, _)| !variables::is_plain(name))
            .filter_map(|(_, value)| text_of(value))
    }

    fn written_paths(&self) -> Vec<PathBuf> {
        let mounts = self
            .services
            .values()
            .filter_map(|fields| fields.get("volumes")?.as_array())
            .flatten();
        let written = mounts.filter(|mount| mount["type"] == "bind" && mount["read_only"] != true);
        written
            .filter_map(|mount| Some(mount["source"].as_str()?.into()))
            .collect()
    }
}

/// A name of Compose, as objects and labels can have it.
pub(in crate::verbs) fn label_of(name: &str) -> String {
    name_part(name, NAME_MAX).unwrap_or_else(|| "unnamed".to_owned())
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
        let plain = label_of(wanted);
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
    definitions: &'a Definitions,
    names: Names,
    network: Network,
    storage: Storage<'a>,
    /// By service.
    images: BTreeMap<&'a str, Image>,
    /// The values that no pod may show.
    hidden: Vec<String>,
    /// The services that others wait for until they have completed.
    migrations: BTreeSet<String>,
    /// What others have to wait for, by service: a Job, a Deployment or nothing.
    workloads: BTreeMap<String, Value>,
    objects: Vec<Value>,
    warnings: Vec<Warning>,
    errors: Vec<String>,
}

/// `inspect` gives what the local Docker says of an image, or null.
pub(super) fn convert(input: &Input, inspect: impl Fn(&str) -> Value) -> Result<Converted> {
    let definitions = &Definitions::parse(input)?;
    let mut found = BTreeMap::new();
    let images = definitions.images().map(|(service, name, is_built)| {
        let found = found.entry(name.clone()).or_insert_with(|| inspect(&name));
        (service, Image::of(&definitions.project(), &name, is_built, found))
    });
    let mut project = Project {
        definitions,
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
            definitions,
            directory: &input.directory,
            variables: &input.variables,
            written: definitions.written_paths(),
            seeds: BTreeMap::new(),
        },
        images: images.collect(),
        hidden: definitions
            .hidden_values()
            .chain(input.interpolated.iter().cloned())
            .collect(),
        migrations: BTreeSet::new(),
        workloads: BTreeMap::new(),
        objects: Vec::new(),
        warnings: Network::warnings(&definitions.networks),
        errors: Vec::new(),
    };
    let mut drafts = project.draft_all();
    let claim_groups = share_nodes(&mut drafts);
    let labels = json!({PROJECT_LABEL: definitions.project()});
    project
        .objects
        .extend(claim_groups.iter().flatten().map(|name| claim(name, &labels)));
    while let Some((_, draft)) = drafts.pop_first() {
        project.finish(draft, &mut drafts);
    }
    for (name, volume) in &definitions.volumes {
        let keys = remaining(volume, "")
            .into_iter()
            .filter(|key| key != "name" && volume[key] != "local");
        project.warnings.extend(keys.map(|detail| Warning {
            concern: Concern::Data,
            kind: "left out of the volume, which becomes a directory on one node; for other storage, create its claim first",
            subject: name.clone(),
            detail,
        }));
    }
    Ok(Converted {
        objects: project.objects,
        images: project
            .images
            .into_values()
            .map(|image| (image.name.clone(), image))
            .collect(),
        seeds: project.storage.seeds,
        claim_groups,
        warnings: warnings::lines(&project.warnings),
        errors: project.errors,
    })
}

impl Project<'_> {
    fn draft_all(&mut self) -> BTreeMap<String, Draft> {
        let services = &self.definitions.services;
        // A service whose name is valid has to keep it, whatever the others are called.
        for name in services.keys().filter(|name| label_of(name) == **name) {
            self.names.of("Service", name, name);
        }
        let drafts = services.iter().map(|(name, fields)| {
            let (label, _) = self.names.of("Service", name, name);
            (
                name.clone(),
                self.draft(Service::new(name.clone(), label, fields.clone())),
            )
        });
        drafts.collect()
    }

    fn draft(&mut self, mut service: Service) -> Draft {
        let image = &self.images[service.name.as_str()];
        // Compose has selected the service already.
        service.take_text(&["image", "build", "profiles"]);
        if image.name.is_empty() {
            service.refuse("it has neither `image` nor `build`; give one, or remove the service");
        } else if image.id.is_empty() && service.peek("healthcheck.test").is_null() {
            service.warn(
                Concern::Detail,
                "Docker lacks the image here, so any HEALTHCHECK in it does not count",
                &image.name,
            );
        }
        let (mut pod, variables) = container::pod(&mut service, image, &self.hidden);
        self.network.add(&mut service, &mut pod);
        let mut volumes = self.storage.volumes_of(&mut service, &mut self.names, image);
        let mut objects = std::mem::take(&mut volumes.secrets);
        if !variables.is_empty() {
            let name = format!("{}-env-{}", service.label, digest(&json!(variables)));
            pod["containers"][0]["envFrom"] = json!([{"secretRef": {"name": name}}]);
            objects.push(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": variables}));
        }
        let dependencies: BTreeMap<String, Dependency> = service.take("depends_on");
        let awaited = dependencies
            .iter()
            .filter(|(_, dependency)| dependency.condition == COMPLETED);
        self.migrations.extend(awaited.map(|(name, _)| name.clone()));
        Draft {
            service,
            pod,
            volumes,
            dependencies,
            objects,
        }
    }

    /// Adds the objects of a service, after those of the `others` that it depends on.
    fn finish(&mut self, mut draft: Draft, others: &mut BTreeMap<String, Draft>) {
        let mut awaited = Vec::from_iter(draft.volumes.needs_copy.then(|| format!("pvc/{FILES_CLAIM}")));
        for (name, dependency) in &draft.dependencies {
            if let Some(first) = others.remove(name) {
                self.finish(first, others);
            }
            // An optional dependency may belong to a profile that is off.
            let workload = self.workloads.get(name).unwrap_or(&Value::Null);
            let name = workload["name"].as_str().unwrap_or_default();
            awaited.extend(match workload["kind"].as_str() {
                Some("Job") => Some(format!("job/{name}")),
                Some("Deployment") if dependency.condition == "service_healthy" => {
                    Some(format!("deployment/{name}"))
                }
                Some("Deployment") => Some(format!("deployment/{name}=started")),
                Some(_) | None => None,
            });
        }
        let labels = json!({PROJECT_LABEL: self.definitions.project(), SERVICE_LABEL: draft.service.label});
        let template = draft.template(&labels);
        let (service, mut open) = (&mut draft.service, Vec::new());
        let is_job =
            self.migrations.contains(&service.name) || service.peek("deploy.mode") == "replicated-job";
        let mut workload = if let Some(schedule) = service.take_text(&["x-bosun.schedule"]) {
            // Each run would wait for a migration that may be gone. `bosun deploy` changes CronJobs last instead.
            awaited.clear();
            workloads::cron_job(service, template, &schedule)
        } else if is_job {
            service.take_text(&["deploy.mode"]);
            workloads::job(service, template)
        } else {
            open = self.add_services(service, &mut draft.objects);
            workloads::deployment(service, template, draft.volumes.writes_to_claim)
        };
        workload["metadata"]["annotations"][DEPENDS_ON_ANNOTATION] =
            json!(Some(awaited.join(", ")).filter(|text| !text.is_empty()));
        self.workloads.insert(
            service.name.clone(),
            json!({"kind": workload["kind"], "name": workload["metadata"]["name"]}),
        );
        draft.objects.push(workload);
        draft.objects.iter_mut().for_each(fields::prune);
        // An empty selector means something, so it is not pruned.
        for mut object in self
            .network
            .policy(service, &self.definitions.networks, &open)
            .into_iter()
            .chain(draft.objects)
        {
            object["metadata"]["labels"] = labels.clone();
            self.objects.push(object);
        }
        service.warn_of_the_rest();
        self.warnings.append(&mut service.warnings);
        self.errors.append(&mut service.errors);
    }

    /// Returns the ports that are open to the outside, as a NetworkPolicy names them.
    fn add_services(&mut self, service: &mut Service, objects: &mut Vec<Value>) -> Vec<Value> {
        let mut open = Vec::new();
        if let Some((of_domain, port)) = network::domain(service) {
            objects.extend(of_domain);
            open.push(json!({"port": port}));
        }
        objects.push(self.network.internal(service));
        let ports = self.network.published(service);
        open.extend(ports.iter().map(|port| json!({"port": port["targetPort"], "protocol": port["protocol"].as_str().unwrap_or("TCP")})));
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
        open
    }
}

impl Draft {
    /// The template of its pods.
    fn template(&mut self, labels: &Value) -> Value {
        let claims = self.volumes.claims.iter();
        let claims = claims.map(|claim| {
            (
                claim.clone(),
                json!({"persistentVolumeClaim": {"claimName": claim}}),
            )
        });
        self.volumes.volumes.extend(claims);
        for (name, volume) in &mut self.volumes.volumes {
            volume["name"] = json!(name);
        }
        self.pod["volumes"] = self.volumes.volumes.values().cloned().collect();
        self.pod["containers"][0]["volumeMounts"] = json!(self.volumes.mounts);
        let mut labels = labels.clone();
        labels["app"] = json!(self.service.label);
        json!({"metadata": {"labels": labels}, "spec": self.pod.take()})
    }
}

fn claim(name: &str, labels: &Value) -> Value {
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": CLAIM_SIZE}}});
    json!({"apiVersion": "v1", "kind": CLAIM, "metadata": {"name": name, "labels": labels}, "spec": spec})
}

/// A claim gets the node of its first pod. So that no pod needs claims on two nodes, all pods that are connected by claims list one of them.
/// Returns the groups of connected claims.
fn share_nodes(drafts: &mut BTreeMap<String, Draft>) -> Vec<BTreeSet<String>> {
    let mut groups: Vec<BTreeSet<String>> = Vec::new();
    for own in drafts.values().map(|draft| &draft.volumes.claims) {
        let connected = groups.extract_if(.., |group| !group.is_disjoint(own));
        let group = connected.flatten().chain(own.iter().cloned()).collect();
        groups.push(group);
    }
    groups.retain(|group| !group.is_empty());
    for group in &groups {
        let users = |claim: &String| {
            drafts
                .values()
                .filter(|draft| draft.volumes.claims.contains(claim))
                .count()
        };
        let common = group
            .iter()
            .max_by_key(|claim| (*claim == FILES_CLAIM, users(claim)));
        for draft in drafts
            .values_mut()
            .filter(|draft| !draft.volumes.claims.is_disjoint(group))
        {
            draft.volumes.claims.extend(common.cloned());
        }
    }
    groups
}
