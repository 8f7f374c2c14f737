//! Fills claims, once. A temporary pod mounts them, and runs `fill.sh`.

use super::Deploy;
use super::sources::{self, DockerVolumes, Origin};
use crate::signals::Stop;
use crate::verbs::change::change;
use crate::verbs::cp::{self, container::Container};
use crate::verbs::exec::start_of;
use crate::verbs::import::compose::{Seed, docker};
use anyhow::{Context as _, Result};
use bosun_core::kinds::depends_on::FILLED_ANNOTATION;
use bosun_proto::{Key, Kind, Object};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The paths of a claim that never get data again, as a JSON array.
const COPIED_ANNOTATION: &str = "bosun.dev/copied";
const FILL: &str = include_str!("fill.sh");

/// A path of a claim that no deploy has filled yet.
pub(super) struct Copy<'a> {
    claim: &'a str,
    path: &'a str,
    seed: &'a Seed,
    origin: Option<Origin>,
}

impl Deploy<'_> {
    /// Finds what has to be copied, and refuses what would lose data. Changes nothing.
    pub(super) fn plan_copies(&self, stored: &[Object]) -> Result<Vec<Copy<'_>>> {
        let mut copies = Vec::new();
        for ((claim, path), seed) in &self.converted.seeds {
            let found = stored.iter().find(|object| {
                object.kind() == Kind::PersistentVolumeClaim && object.metadata().name == *claim
            });
            // A claim that no deploy has made has its data already, unless the user says otherwise.
            let is_foreign = found.is_some_and(|found| !self.project.has_label(found));
            let choice = self
                .args
                .docker_volumes
                .or(is_foreign.then_some(DockerVolumes::Ignore));
            if !found.is_some_and(|found| copied(found).contains(path)) {
                copies.push(Copy {
                    claim,
                    path,
                    seed,
                    origin: Origin::of(seed, choice)?,
                });
            } else if choice == Some(DockerVolumes::Copy) && path.is_empty() {
                self.context.terminal.note(&format!(
                    "pvc/{claim} has been in use, so nothing is copied into it"
                ));
            }
        }
        if copies.is_empty() {
            return Ok(copies);
        }
        // Also with --force, because a Docker that does not answer looks like one without volumes.
        let containers = sources::running_containers()?;
        if !self.args.force {
            self.project.check_mounts(stored, |claim, path| {
                copies
                    .iter()
                    .any(|copy| copy.claim == claim && (copy.path == path || copy.path.is_empty()))
            })?;
            copies
                .iter()
                .filter_map(|copy| copy.origin.as_ref())
                .try_for_each(|origin| origin.check_unwritten(&containers))?;
        }
        Ok(copies)
    }

    pub(super) async fn fill_claims(&self, copies: Vec<Copy<'_>>) -> Result<()> {
        for group in &self.converted.claim_groups {
            let due = copies.iter().filter(|copy| group.contains(copy.claim));
            let due: Vec<_> = due
                .filter_map(|copy| Some((copy, copy.origin.as_ref()?)))
                .collect();
            if self.args.dry_run.on() {
                due.iter().try_for_each(|(copy, origin)| {
                    self.tell(&format!(
                        "pvc/{} filled from {origin}, unless it has data",
                        copy.claim
                    ))
                })?;
            } else if !due.is_empty() {
                let stop = &Stop::listen();
                let fill_all = async |pod: &_| {
                    let container = Container {
                        context: self.context,
                        client: self.client,
                        stop,
                        start: start_of(pod),
                    };
                    for (copy, origin) in &due {
                        self.fill(&container, copy, origin)
                            .await
                            .with_context(|| format!("cannot copy {origin} into pvc/{}", copy.claim))?;
                    }
                    Ok(())
                };
                cp::claim::with_pod(self.context, self.client, self.pod_with(group), stop, fill_all)
                    .await??;
            }
        }
        for copy in copies.iter().filter(|_| !self.args.dry_run.on()) {
            let key = Key::new(Kind::PersistentVolumeClaim, &self.project.namespace, copy.claim);
            change(self.client, &key, false, |claim| {
                let mut paths = copied(claim);
                paths.insert(copy.path.to_owned());
                Ok(Some(json!({"metadata": {"annotations": {COPIED_ANNOTATION: json!(paths).to_string(), FILLED_ANNOTATION: "true"}}})))
            })
            .await?;
        }
        Ok(())
    }

    /// A pod with all claims of a group, so that they get one node.
    fn pod_with(&self, claims: &BTreeSet<String>) -> Value {
        let mut pod = cp::claim::waiting_pod(&self.args.copy_image, &self.project.namespace);
        pod["spec"]["volumes"] = claims
            .iter()
            .map(|name| json!({"name": name, "persistentVolumeClaim": {"claimName": name}}))
            .collect();
        pod["spec"]["containers"][0]["volumeMounts"] = claims
            .iter()
            .map(|name| json!({"name": name, "mountPath": format!("/mnt/{name}")}))
            .collect();
        pod["spec"]["runtimeClassName"] = json!(bosun_proto::pod_runtime::IMAGE_CLASS);
        pod
    }

    async fn fill(&self, container: &Container<'_>, copy: &Copy<'_>, origin: &Origin) -> Result<()> {
        let root = format!("/mnt/{}", copy.claim);
        let step = |step: &'static str| ["sh", "-c", FILL, "sh", step, &root, copy.path];
        match container.output_of(&step("look")).await?.trim() {
            "used" => {
                self.context.terminal.note(&format!(
                    "pvc/{} has data already, so {origin} is not copied",
                    copy.claim
                ));
                return Ok(());
            }
            "empty" => {
                self.context.terminal.note(&format!("copying {origin}"));
                let (origin, image) = (origin.clone(), copy.seed.image.clone());
                let send = move |mut output| {
                    let (archive, _reader) = origin.archive(&image)?;
                    docker::read_output(archive, |mut input| Ok(std::io::copy(&mut input, &mut output)?))
                };
                container.feed(&step("unpack"), send).await?;
            }
            // An interrupted deploy has received everything.
            _ => {}
        }
        container.output_of(&step("finish")).await?;
        self.tell(&format!("pvc/{} filled from {origin}", copy.claim))
    }
}

fn copied(claim: &Object) -> BTreeSet<String> {
    let text = claim.metadata().annotations.get(COPIED_ANNOTATION);
    text.and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default()
}
