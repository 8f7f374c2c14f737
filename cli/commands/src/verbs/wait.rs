//! Owns `bosun wait`: until a condition holds, a field has a value, or objects are gone.

use super::choice::Choice;
use crate::command_context::CommandContext;
use crate::failure::AlreadyReported;
use crate::output::job_progress;
use crate::output::live_lines::LiveLines;
use crate::output::names::reference;
use crate::output::terminal::print_line;
use anyhow::{Result, anyhow, bail};
use bosun_client::{ApiError, ChangeKind, Client, Follow, Query, Step};
use bosun_core::json_path::{Path, text};
use bosun_core::kinds::pod::phase;
use bosun_proto::custom::{is_custom_group, split_api_version};
use bosun_proto::{Key, Kind, Object, Resource as _, Time};
use clap::Args as ClapArgs;
use serde_json::{Value, json};
use std::time::Duration;

/// How often the progress of a Job is redrawn.
const REDRAW: Duration = Duration::from_millis(500);

/// The arguments of `wait`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Examples:\n  bosun wait --for=condition=Complete job/hello --timeout=60s\n  bosun wait --for=delete pod/x\n  bosun wait --for=jsonpath='{.status.phase}'=Running pods -l app=web"
)]
pub struct Args {
    /// KIND/NAME..., KIND NAME..., or KIND with -l or --all
    #[arg(required = true, value_name = "WHAT")]
    words: Vec<String>,
    /// condition=TYPE[=STATUS], delete, create or jsonpath=PATH[=VALUE]
    #[arg(long = "for", value_name = "STATE", required = true, value_parser = parse_goal)]
    goal: Goal,
    /// How long to wait; 0 checks once
    #[arg(long, value_name = "SPAN", default_value = "30s", value_parser = crate::duration::parse)]
    timeout: Duration,
    #[command(flatten)]
    choice: Choice,
}

/// What is waited for.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Goal {
    Condition { name: String, status: String },
    Field { path: Path, value: Option<String> },
    Exists,
    Gone,
}

fn parse_goal(text: &str) -> Result<Goal, String> {
    match text.split_once('=') {
        None if text == "delete" => Ok(Goal::Gone),
        None if text == "create" => Ok(Goal::Exists),
        Some(("condition", rest)) => {
            let (name, status) = rest.split_once('=').unwrap_or((rest, "True"));
            Ok(Goal::Condition {
                name: name.to_owned(),
                status: status.to_owned(),
            })
        }
        Some(("jsonpath", rest)) => {
            // The path may hold = in a filter; the value comes after the closing brace.
            let (path, value) = match rest.rfind('}') {
                Some(end) => (&rest[..=end], rest[end + 1..].strip_prefix('=')),
                None => rest
                    .split_once('=')
                    .map_or((rest, None), |(path, value)| (path, Some(value))),
            };
            Ok(Goal::Field {
                path: Path::parse(path)?,
                value: value.map(str::to_owned),
            })
        }
        _ => Err("write condition=TYPE[=STATUS], delete, create or jsonpath=PATH[=VALUE]".to_owned()),
    }
}

/// What an object's present state means for the goal.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Verdict {
    Met,
    NotYet,
    /// It can never be met any more, and why.
    Never(String),
}

/// Waits for each object in turn; all must get there within the time.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = context.client()?;
    let keys = args
        .choice
        .keys(context, &client, &args.words, "wait for")
        .await?;
    if keys.is_empty() {
        if args.goal == Goal::Gone {
            return Ok(());
        }
        bail!("nothing fits what is to be waited for; --for=create waits for a named object to appear");
    }
    let limit = tokio::time::Instant::now() + args.timeout;
    let mut failed = false;
    for key in keys {
        let name = reference(key.kind, &key.name);
        let one = one(context, &client, &key, &args);
        if let Ok(result) = tokio::time::timeout_at(limit.max(minimum_deadline()), one).await {
            print_line(&format!("{name} {}", result?))?;
        } else {
            let seconds = args.timeout.as_secs_f64();
            let goal = describe(&args.goal);
            context
                .terminal
                .error(&format!("{name}: still waiting after {seconds} s for {goal}"));
            failed = true;
        }
    }
    if failed {
        Err(AlreadyReported.into())
    } else {
        Ok(())
    }
}

/// Leaves time to check the present state, even when --timeout has run out.
fn minimum_deadline() -> tokio::time::Instant {
    tokio::time::Instant::now() + Duration::from_secs(2)
}

/// Waits for one object; gives the word to say when the goal is met. Meanwhile, a terminal shows how far a Job is.
async fn one(context: &CommandContext, client: &Client, key: &Key, args: &Args) -> Result<&'static str> {
    let goal = &args.goal;
    let mut follow = client.follow(Query::of(key));
    let mut caught_up = false;
    let mut progress = LiveLines::new(context.terminal);
    loop {
        let step = next_step(context, &mut follow, key, &mut progress).await?;
        caught_up |= matches!(step, Step::CaughtUp);
        let deleted = matches!(&step, Step::Change(change) if change.kind == ChangeKind::Deleted);
        let present = follow.known().values().next();
        match (goal, present) {
            _ if !caught_up => continue,
            (Goal::Gone, None) => return Ok("deleted"),
            (Goal::Exists, Some(_)) => return Ok("created"),
            (Goal::Gone, Some(_)) | (Goal::Exists, None) => {}
            (Goal::Condition { .. } | Goal::Field { .. }, None) => {
                let how = if deleted { "was deleted" } else { "does not exist" };
                bail!("{} {how}", reference(key.kind, &key.name));
            }
            (Goal::Condition { .. } | Goal::Field { .. }, Some(object)) => match verdict(goal, object) {
                Verdict::Met => return Ok("condition met"),
                Verdict::Never(why) => bail!("{}: {why}", reference(key.kind, &key.name)),
                Verdict::NotYet => {}
            },
        }
        if args.timeout.is_zero() {
            return Err(anyhow!(
                "{}: not yet {}",
                reference(key.kind, &key.name),
                describe(goal)
            ));
        }
    }
}

/// The next step of what is known about an object. Until then, a terminal shows how far it is. The step is awaited without a break,
/// because a request that begins again with each redrawing would never end on a slow network.
async fn next_step(
    context: &CommandContext,
    follow: &mut Follow,
    key: &Key,
    progress: &mut LiveLines,
) -> Result<Step, ApiError> {
    let object = follow.known().get(key).cloned();
    let mut step = std::pin::pin!(follow.next());
    let mut ticks = tokio::time::interval(REDRAW);
    loop {
        tokio::select! {
            step = &mut step => return step,
            _ = ticks.tick(), if progress.are_shown() => {
                progress.draw(describe_progress(object.as_ref(), context.now()));
            }
        }
    }
}

/// A line about a Job; none about other objects.
fn describe_progress(object: Option<&Object>, now: Time) -> Vec<String> {
    let Some(Object::Job(job)) = object else {
        return Vec::new();
    };
    let name = reference(Kind::Job, &job.metadata().name);
    let bar = job_progress::bar(job, now).unwrap_or_default();
    let line = format!("{name}: {}  {bar}", job_progress::counts(job));
    vec![line.trim_end().to_owned()]
}

fn verdict(goal: &Goal, object: &Object) -> Verdict {
    let value = object.to_json();
    match goal {
        Goal::Gone => Verdict::NotYet,
        Goal::Exists => Verdict::Met,
        Goal::Field { path, value: wanted } => {
            let found = path.find(&value);
            let met = match wanted {
                Some(wanted) => found.iter().any(|value| text(value) == *wanted),
                None => found.iter().any(|value| !value.is_null()),
            };
            let phase = value.pointer("/status/phase");
            let is_about_phase =
                || phase.is_some_and(|phase| path.find(&json!({"status": {"phase": phase}})) == [phase]);
            match ended_pod(&value) {
                _ if met => Verdict::Met,
                Some(how) if is_about_phase() => Verdict::Never(format!("its phase stays as it is: {how}")),
                _ => Verdict::NotYet,
            }
        }
        Goal::Condition { name, status } => condition(&value, name, status),
    }
}

fn condition(object: &Value, name: &str, status: &str) -> Verdict {
    let generation = |pointer: &str| object.pointer(pointer).and_then(Value::as_i64);
    let observed = generation("/status/observedGeneration");
    if observed.is_some() && observed < generation("/metadata/generation") {
        // What the conditions say is about an older spec.
        return Verdict::NotYet;
    }
    let conditions = object.pointer("/status/conditions").and_then(Value::as_array);
    let conditions = conditions.map_or(&[][..], Vec::as_slice);
    let field = |condition: &Value, name: &str| condition.get(name).map(text).unwrap_or_default();
    let find = |wanted: &str| {
        conditions
            .iter()
            .find(|condition| field(condition, "type").eq_ignore_ascii_case(wanted))
    };
    if find(name).is_some_and(|condition| field(condition, "status").eq_ignore_ascii_case(status)) {
        return Verdict::Met;
    }
    let wanted = if status.eq_ignore_ascii_case("True") {
        name.to_owned()
    } else {
        format!("{name}={status}")
    };
    let is_among = |names: &[&str]| names.iter().any(|known| known.eq_ignore_ascii_case(name));
    // Other conditions may be set by other programs, also after the end.
    if let Some(how) = ended_pod(object).filter(|_| is_among(&OF_PODS)) {
        return Verdict::Never(format!("it will never be {wanted}: {how}"));
    }
    let end = JOB_ENDS.iter().find_map(|end| {
        let condition = find(end)?;
        (field(condition, "status") == "True").then_some((end, condition))
    });
    // A custom kind may have conditions of these names that are not final.
    let is_custom = is_custom_group(split_api_version(object["apiVersion"].as_str().unwrap_or_default()).0);
    match end.filter(|_| is_among(&OF_JOBS) && !is_custom) {
        Some((end, condition)) => Verdict::Never(format!(
            "it will never be {wanted}: it is {end} ({}: {}){}",
            field(condition, "reason"),
            field(condition, "message"),
            object["status"]["lostWork"]["result"]
                .as_str()
                .map(|result| format!(", although `bosun history` has the result {result}"))
                .unwrap_or_default()
        )),
        None => Verdict::NotYet,
    }
}

/// The conditions that nodes and the scheduler keep of a pod. They are final when it has ended.
const OF_PODS: [&str; 5] = [
    "ContainersReady",
    "Initialized",
    "PodReadyToStartContainers",
    "PodScheduled",
    "Ready",
];
/// The conditions of a Job. They are final once it has one of [`JOB_ENDS`].
const OF_JOBS: [&str; 5] = [
    "Complete",
    "Failed",
    "FailureTarget",
    "SuccessCriteriaMet",
    "Suspended",
];
const JOB_ENDS: [&str; 2] = ["Failed", "Complete"];

/// How a pod has ended; `None` for one that has not, and for other objects.
fn ended_pod(object: &Value) -> Option<String> {
    let status = |field: &str| object.pointer(&format!("/status/{field}")).map(text);
    let phase =
        status("phase").filter(|phase| [phase::SUCCEEDED, phase::FAILED].contains(&phase.as_str()))?;
    if object.get("kind")? != Kind::Pod.info().kind {
        return None;
    }
    let why: Vec<String> = [status("reason"), status("message")]
        .into_iter()
        .flatten()
        .collect();
    let why = if why.is_empty() {
        String::new()
    } else {
        format!(" ({})", why.join(": "))
    };
    Some(format!("the pod has ended, its phase is {phase}{why}"))
}

fn describe(goal: &Goal) -> String {
    match goal {
        Goal::Condition { name, status } => format!("condition {name} to be {status}"),
        Goal::Field {
            value: Some(value), ..
        } => format!("the field to be {value}"),
        Goal::Field { value: None, .. } => "the field to be there".to_owned(),
        Goal::Exists => "it to be created".to_owned(),
        Goal::Gone => "it to be gone".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn goals() {
        let named = |name: &str, status: &str| Goal::Condition {
            name: name.into(),
            status: status.into(),
        };
        assert_eq!(
            parse_goal("condition=Complete").unwrap(),
            named("Complete", "True")
        );
        assert_eq!(
            parse_goal("condition=Ready=False").unwrap(),
            named("Ready", "False")
        );
        assert_eq!(parse_goal("delete").unwrap(), Goal::Gone);
        let field = |path: &str, value: Option<&str>| Goal::Field {
            path: Path::parse(path).unwrap(),
            value: value.map(str::to_owned),
        };
        assert_eq!(
            parse_goal("jsonpath={.status.phase}=Running").unwrap(),
            field(".status.phase", Some("Running"))
        );
        assert_eq!(
            parse_goal("jsonpath=.status.phase=Running").unwrap(),
            field(".status.phase", Some("Running"))
        );
        assert_eq!(
            parse_goal("jsonpath={.status.phase}").unwrap(),
            field(".status.phase", None)
        );
        let filter = r#"{.status.conditions[?(@.type=="Ready")].status}"#;
        assert_eq!(
            parse_goal(&format!("jsonpath={filter}=True")).unwrap(),
            field(filter, Some("True"))
        );
        for wrong in ["", "complete", "conditions=X", "jsonpath={.a[}"] {
            assert!(parse_goal(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn verdicts() {
        let object = |name: &str, status: &str| json!({"status": {"conditions": [{"type": name, "status": status, "reason": "R", "message": "m"}]}});
        assert_eq!(
            condition(&object("Complete", "True"), "complete", "true"),
            Verdict::Met
        );
        assert_eq!(
            condition(&object("Ready", "False"), "Ready", "True"),
            Verdict::NotYet
        );
        assert_eq!(
            condition(&object("Ready", "False"), "Ready", "False"),
            Verdict::Met
        );
        assert_eq!(condition(&json!({}), "Ready", "True"), Verdict::NotYet);
        let Verdict::Never(why) = condition(&object("Failed", "True"), "Complete", "True") else {
            panic!()
        };
        assert_eq!(why, "it will never be Complete: it is Failed (R: m)");
        let suspended = condition(&object("Complete", "True"), "Suspended", "True");
        assert!(matches!(suspended, Verdict::Never(_)));
        assert_eq!(
            condition(&object("Complete", "False"), "Failed", "True"),
            Verdict::NotYet
        );
        let stale = json!({"metadata": {"generation": 2}, "status": {"observedGeneration": 1, "conditions": [{"type": "Ready", "status": "True"}]}});
        assert_eq!(condition(&stale, "Ready", "True"), Verdict::NotYet);
    }

    #[test]
    fn what_an_ended_pod_can_no_longer_become() {
        let pod = |phase: &str| {
            let conditions =
                json!([{"type": "Ready", "status": "False"}, {"type": "PodScheduled", "status": "True"}]);
            let status = json!({"phase": phase, "reason": "Evicted", "conditions": conditions});
            let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "status": status});
            Object::from_json(pod).unwrap().0
        };
        let verdict_of = |phase: &str, goal: &str| verdict(&parse_goal(goal).unwrap(), &pod(phase));
        for phase in ["Succeeded", "Failed"] {
            let Verdict::Never(why) = verdict_of(phase, "condition=Ready") else {
                panic!("{phase}")
            };
            let how = format!("the pod has ended, its phase is {phase} (Evicted)");
            assert_eq!(why, format!("it will never be Ready: {how}"));
            let running = verdict_of(phase, "jsonpath={.status.phase}=Running");
            assert_eq!(
                running,
                Verdict::Never(format!("its phase stays as it is: {how}"))
            );
        }
        for (phase, goal, expected) in [
            ("Running", "condition=Ready", Verdict::NotYet),
            ("Running", "jsonpath={.status.phase}=Failed", Verdict::NotYet),
            ("Failed", "condition=Ready=False", Verdict::Met),
            ("Failed", "condition=PodScheduled", Verdict::Met),
            ("Failed", "condition=example.com/Archived", Verdict::NotYet),
            ("Failed", "jsonpath={.metadata.labels.a}=b", Verdict::NotYet),
            ("Failed", "jsonpath={.status.phase}=Failed", Verdict::Met),
        ] {
            assert_eq!(verdict_of(phase, goal), expected, "{phase} {goal}");
        }
    }
}
