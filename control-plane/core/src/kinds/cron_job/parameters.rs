//! Parameters: the values that a trigger gives to variables of the Job template, for one run.

use std::collections::BTreeMap;

use bosun_proto::Resource;
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::core_v1::EnvVar;
use bosun_proto::meta_v1::ObjectMeta;

use crate::validation::names::quoted;

/// Annotation of a Job: the parameters of its run, in JSON. A retry copies it.
pub const PARAMETERS_ANNOTATION: &str = "bosun.dev/parameters";
/// The most bytes of all names and values of a run, which its records keep for a year.
const BYTES_MAX: usize = 4_096;

/// Values by the names of their variables.
pub type Parameters = BTreeMap<String, String>;

/// The parameters of a Job's run.
pub fn of_job(job: &ObjectMeta) -> Parameters {
    let text = job.annotations.get(PARAMETERS_ANNOTATION);
    text.filter(|text| text.len() <= 8 * BYTES_MAX)
        .and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default()
}

/// Such as `A="1",B="2"`.
pub fn in_words(parameters: &Parameters) -> String {
    let pairs = parameters.iter().map(|(name, value)| format!("{name}={value:?}"));
    pairs.collect::<Vec<_>>().join(",")
}

/// Sets the variables that a new Job has, and records all parameters in it.
pub fn apply(job: &mut Job, parameters: &Parameters) {
    if parameters.is_empty() {
        return;
    }
    let text = serde_json::to_string(parameters).expect("they are texts");
    let annotations = &mut job.metadata_mut().annotations;
    annotations.insert(PARAMETERS_ANNOTATION.to_owned(), text);
    let template = job.spec.as_mut().and_then(|spec| spec.template.as_mut());
    let Some(pod) = template.and_then(|template| template.spec.as_deref_mut()) else {
        return;
    };
    let containers = pod.init_containers.iter_mut().chain(pod.containers.iter_mut());
    for variable in containers.flat_map(|container| container.env.iter_mut()) {
        if let Some(value) = parameters.get(&variable.name) {
            // The agent replaces $(NAME), and $$ by $.
            variable.value = value.replace('$', "$$");
        }
    }
}

/// Why a run of these steps cannot have these parameters, if it cannot.
pub fn obstacle(steps: &[&CronJob], parameters: &Parameters) -> Option<String> {
    let bytes: usize = parameters
        .iter()
        .map(|(name, value)| name.len() + value.len())
        .sum();
    if bytes > BYTES_MAX {
        return Some(format!(
            "the parameters have {bytes} bytes, and {BYTES_MAX} are allowed; pass the name of a file instead"
        ));
    }
    let defined = || steps.iter().flat_map(|step| variables(step));
    parameters.iter().find_map(|(name, value)| {
        let own: Vec<&EnvVar> = defined().filter(|variable| variable.name == *name).collect();
        let name = quoted(name);
        if own.is_empty() {
            let mut known: Vec<&str> = defined()
                .filter(|variable| variable.value_from.is_none())
                .map(|variable| variable.name.as_str())
                .collect();
            known.sort_unstable();
            known.dedup();
            let known = if known.is_empty() {
                "none".to_owned()
            } else {
                known.join(", ")
            };
            Some(format!(
                "the Job template has no variable {name} (it has {known}); add it to env with a default value"
            ))
        } else if own.iter().any(|variable| variable.value_from.is_some()) {
            Some(format!(
                "the variable {name} has valueFrom, so a run cannot set it"
            ))
        } else {
            value
                .contains('\0')
                .then(|| format!("the value of {name} has a NUL byte"))
        }
    })
}

fn variables(cron_job: &CronJob) -> impl Iterator<Item = &EnvVar> {
    let job = super::spec(cron_job).job_template.as_ref();
    let pod = job.and_then(|job| job.spec.as_ref()?.template.as_ref()?.spec.as_deref());
    pod.into_iter()
        .flat_map(|pod| pod.init_containers.iter().chain(&pod.containers))
        .flat_map(|container| &container.env)
}
