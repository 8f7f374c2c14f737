//! Golden scripts: what an operator does and sees, line by line.
//!
//! ```text
//! # A line that begins with # says why.
//! node n1 cpu=4 memory=8Gi pods=110    a ready node
//! apply                                 what follows, indented, is YAML
//!   kind: Job
//! apply examples/job.yaml               a file, from the root of the repository
//! advance 30s                           also 5m, 2h, 1d
//! run of job x                          agents: every pod of job x starts
//! finish 2 of job x exit 1              the two oldest end with code 1 (without `exit`: 0)
//! restart index 3 of job x              containers end and start again in place
//! stop of job x                         the processes of pods that are being deleted are gone
//! stop-ending                           the same for all pods there are
//! set job x suspend=true                changes a field of the spec
//! patch job x                           a merge patch: what follows, indented, is YAML
//! patch 2 of job x                      the same for its two oldest pods
//! patch-status job x                    the same by way of the status
//! patch-finalizers ns x                 the same by way of the request that changes a namespace's finalizers
//! own 2 of rs x by rs y                 pods get one more owner, which does not control them
//! delete job x Foreground               Background, Foreground or Orphan; the kind chooses when left out
//! delete-pods job x                     deletes each of its pods
//! evict 1 of job x                      a refusal follows as a line with |
//! node-health n1 Unreachable            the leader finds a node Reachable, Unreachable or Lost
//! new-leader                            a new leader starts from what is stored
//! expect job x succeeded=1 active=0     fields of status, spec, metadata, or from the root; `-` is absent
//! expect job x condition=Complete       or Complete/CompletionsReached; != for not
//! expect 2 pods of job x phase=Running  counts what fits
//! expect 0 job x                        it is gone
//! expect event job x SuccessfulCreate   it was said (since the script began)
//! show jobs                             lines with | follow: what there is, compared and, on demand, rewritten
//! ```
//!
//! After every line that does something, the controllers and the scheduler run until nothing is left to do.

mod change;
mod expect;
mod show;

use bosun_core::kinds::pod;
use bosun_proto::Resource;

use super::fixture::Fixture;
use super::select;

/// Runs a script. Returns it with its `|` lines as they should be.
///
/// `read_file` reads a file that `apply` names.
///
/// # Errors
/// The first line that cannot be carried out or whose expectation does not hold, and why.
pub(crate) fn run(text: &str, read_file: &dyn Fn(&str) -> Result<String, String>) -> Result<String, String> {
    let mut fixture = Fixture::default();
    fixture.settle();
    let lines: Vec<&str> = text.lines().collect();
    let mut result = String::new();
    let mut place = 0;
    while place < lines.len() {
        let number = place + 1;
        let line = lines[place];
        place += 1;
        if line.starts_with('|') {
            continue;
        }
        result.push_str(line);
        result.push('\n');
        let words: Vec<&str> = line.split_whitespace().collect();
        if words.is_empty() || line.starts_with('#') {
            continue;
        }
        let block_start = place;
        while lines.get(place).is_some_and(|line| line.starts_with(' ')) {
            result.push_str(lines[place]);
            result.push('\n');
            place += 1;
        }
        let block = dedented(&lines[block_start..place]);
        let shown = carry_out(&mut fixture, &words, &block, read_file);
        for line in shown.map_err(|why| format!("line {number}: {line}\n  {why}"))? {
            result.push_str(format!("| {line}").trim_end());
            result.push('\n');
        }
    }
    Ok(result)
}

fn carry_out(
    fixture: &mut Fixture,
    words: &[&str],
    block: &str,
    read_file: &dyn Fn(&str) -> Result<String, String>,
) -> Result<Vec<String>, String> {
    match words {
        ["node", name, offers @ ..] => {
            let offers: Option<Vec<_>> = offers.iter().map(|offer| offer.split_once('=')).collect();
            fixture.add_node(name, &offers.ok_or("a node offers are written like cpu=4")?);
        }
        ["apply"] => drop(fixture.try_apply(block)?),
        ["apply", file] => drop(fixture.try_apply(&read_file(file)?)?),
        ["refuse"] => match fixture.try_apply(block) {
            Ok(_) => return Err("it was accepted".into()),
            Err(message) => return Ok(vec![message]),
        },
        ["advance", span] => fixture.advance(seconds(span)?),
        ["node-health", name, health] => fixture.set_node_health(name, select::node_health(health)?),
        ["new-leader"] => fixture.change_leader(),
        ["delete", kind, name, propagation @ ..] => {
            let key = select::key(select::kind(kind)?, name);
            fixture.delete(&key, propagation.first().copied());
        }
        ["delete-pods", kind, name] => {
            for pod in fixture.pods_of(select::kind(kind)?, name) {
                fixture.delete(&pod.key(), None);
            }
        }
        ["evict", who @ ..] => {
            let refusals = change::evict(fixture, who)?;
            fixture.settle();
            return Ok(refusals);
        }
        ["stop-ending"] => fixture.stop_ending(),
        ["set", kind, name, change @ ..] => change::set(fixture, kind, name, &change.join(" "))?,
        ["patch", what @ ..] => change::patch(fixture, what, block)?,
        ["patch-status", what @ ..] => change::patch_status(fixture, what, block)?,
        ["patch-finalizers", what @ ..] => change::patch_finalizers(fixture, what, block)?,
        ["own", pods @ .., "by", kind, name] => change::own(fixture, pods, kind, name)?,
        ["expect", rest @ ..] => return expect::check(fixture, rest).map(|()| Vec::new()),
        ["show", what @ ..] => return show::lines(fixture, what),
        [verb, rest @ ..] => agent_verb(fixture, verb, rest)?,
        [] => {}
    }
    fixture.settle();
    Ok(Vec::new())
}

fn agent_verb(fixture: &mut Fixture, verb: &str, words: &[&str]) -> Result<(), String> {
    let (who, exit_code) = match words {
        [who @ .., "exit", code] => (
            who,
            code.parse().map_err(|_| format!("{code} is not an exit code"))?,
        ),
        who => (who, 0),
    };
    let running = |pod: &bosun_proto::core_v1::Pod| !pod::is_finished(pod);
    match verb {
        "run" => {
            let waits = |pod: &_| running(pod) && pod::status(pod).phase != pod::phase::RUNNING;
            select::pods(fixture, who, waits)?
                .iter()
                .for_each(|name| fixture.run(name));
        }
        "finish" => select::pods(fixture, who, running)?
            .iter()
            .for_each(|name| fixture.finish(name, exit_code)),
        "restart" => select::pods(fixture, who, running)?
            .iter()
            .for_each(|name| fixture.restart(name)),
        "stop" => select::pods(fixture, who, pod::is_terminating)?
            .iter()
            .for_each(|name| fixture.stop(name)),
        _ => {
            return Err(format!(
                "unknown verb {verb}; see control-plane/core/tests/src/script.rs for the verbs"
            ));
        }
    }
    Ok(())
}

/// The lines without the indentation of the first one, so that `---` begins its line.
fn dedented(lines: &[&str]) -> String {
    let indentation = lines
        .first()
        .map_or(0, |line| line.len() - line.trim_start().len());
    let cut = |line: &&str| line.get(indentation..).unwrap_or("").to_owned();
    lines.iter().map(cut).collect::<Vec<_>>().join("\n")
}

/// `30s`, `5m`, `2h`, `1d`.
fn seconds(span: &str) -> Result<i64, String> {
    let wrong = || format!("{span} is not a span of time such as 30s, 5m, 2h or 1d");
    let unit = span.chars().last().ok_or_else(wrong)?;
    let factor = match unit {
        's' => 1,
        'm' => 60,
        'h' => 3_600,
        'd' => 86_400,
        _ => return Err(wrong()),
    };
    let number: i64 = span[..span.len() - 1].parse().map_err(|_| wrong())?;
    Ok(number * factor)
}
