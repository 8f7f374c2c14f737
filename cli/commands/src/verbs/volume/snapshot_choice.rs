//! Which snapshot a restore takes, and what the user should know about it. Pure.

use anyhow::{Context as _, Result, bail, ensure};
use bosun_proto::{Resource, Time};

use super::snapshots::Snapshot;

/// The value of `--snapshot` that leaves the choice to the command.
pub(super) const LATEST: &str = "latest";
const PARTIAL: &str = "is partial: a repair or a rewrite has removed some of its data";
/// A snapshot may be so far ahead of this machine's clock without a warning.
const CLOCK_SKEW_SECONDS: i64 = 60;

/// The snapshot that `--snapshot` means. Both lists have the oldest first, and `lines` ends with the cluster's own line.
pub(super) fn choose<'a>(snapshots: &'a [Snapshot], wanted: &str, lines: &[String]) -> Result<&'a Snapshot> {
    if wanted == LATEST {
        let latest = latest(snapshots, lines)
            .context("the repository has no complete snapshot of it; --from names another claim")?;
        ensure!(
            !latest.is_partial,
            "its latest snapshot {:.8} {PARTIAL}; choose a snapshot with --snapshot, from those that `bosun volume snapshots` lists",
            latest.id
        );
        let is_later = |other: &&Snapshot| {
            other.time > latest.time
                || other
                    .origin
                    .generation
                    .zip(latest.origin.generation)
                    .is_some_and(|(other, own)| other > own)
        };
        if let Some(later) = snapshots.iter().rfind(is_later) {
            bail!(
                "line {} has a snapshot with later data than the last one of line {}; choose --snapshot {:.8} of {}, or --snapshot {:.8} of {}",
                describe_line(later, lines),
                describe_line(latest, lines),
                later.id,
                later.time.whole_seconds(),
                latest.id,
                latest.time.whole_seconds()
            );
        }
        return Ok(latest);
    }
    let mut matching = snapshots
        .iter()
        .filter(|snapshot| !wanted.is_empty() && snapshot.id.starts_with(wanted));
    match (matching.next(), matching.next()) {
        (Some(snapshot), None) => Ok(snapshot),
        (Some(_), Some(_)) => bail!("--snapshot {wanted} matches several snapshots; give more of the id"),
        (None, _) => bail!("it has no complete snapshot {wanted:?}; `bosun volume snapshots` lists them"),
    }
}

/// An ancestor may still run, so its snapshots count only while no later line has one. Those of 0.5.0 may be of any line.
fn latest<'a>(snapshots: &'a [Snapshot], lines: &[String]) -> Option<&'a Snapshot> {
    let has_snapshots = |line: &&String| {
        snapshots
            .iter()
            .any(|snapshot| snapshot.origin.line.as_ref() == Some(line))
    };
    let nearest = lines.iter().rfind(has_snapshots);
    let preferred = snapshots
        .iter()
        .rfind(|snapshot| [None, nearest].contains(&snapshot.origin.line.as_ref()));
    preferred.or(snapshots.last())
}

/// How the line of a snapshot relates to this cluster.
pub(super) fn describe_line(snapshot: &Snapshot, lines: &[String]) -> String {
    match &snapshot.origin.line {
        None => "<unknown>".to_owned(),
        Some(line) if lines.last() == Some(line) => format!("{line} (this cluster)"),
        Some(line) if lines.contains(line) => format!("{line} (ancestor)"),
        Some(line) => format!("{line} (other cluster)"),
    }
}

/// What may make the user want another snapshot than `chosen`.
pub(super) fn warnings(
    snapshots: &[Snapshot],
    chosen: &Snapshot,
    lines: &[String],
    now: Time,
) -> Vec<String> {
    let id = &chosen.id;
    let mut warnings = Vec::new();
    if chosen.is_partial {
        warnings.push(format!("snapshot {id:.8} {PARTIAL}"));
    }
    if chosen.time > now.plus_seconds(CLOCK_SKEW_SECONDS) {
        warnings.push(format!("snapshot {id:.8} is dated in the future, so a clock was wrong, and another snapshot may have newer data"));
    }
    if chosen.origin.is_live {
        warnings.push(format!("snapshot {id:.8} is live: its files could change while they were copied, which corrupts a database"));
    }
    if chosen
        .origin
        .line
        .as_ref()
        .is_some_and(|line| !lines.contains(line))
    {
        warnings.push(format!(
            "snapshot {id:.8} is of line {}",
            describe_line(chosen, lines)
        ));
    }
    let is_other_line =
        |other: &Snapshot| other.origin.line.is_some() && other.origin.line != chosen.origin.line;
    if let Some(newer) = snapshots
        .iter()
        .rfind(|other| other.time > chosen.time && is_other_line(other))
    {
        warnings.push(format!(
            "line {} has a newer snapshot; --snapshot {:.8} takes that one",
            describe_line(newer, lines),
            newer.id
        ));
    }
    let is_related = |other: &Snapshot| {
        !is_other_line(other)
            || other
                .origin
                .line
                .as_ref()
                .is_some_and(|line| lines.contains(line))
    };
    let is_earlier =
        |other: &&Snapshot| other.time < chosen.time && is_related(other) && has_other_claim(other, chosen);
    if let Some(earlier) = snapshots.iter().rfind(is_earlier) {
        warnings.push(format!(
            "the claim was created again before snapshot {id:.8}; --snapshot {:.8} takes the last one of the earlier claim",
            earlier.id
        ));
    }
    warnings
}

/// Whether an earlier snapshot is of another claim with the same name.
fn has_other_claim(earlier: &Snapshot, chosen: &Snapshot) -> bool {
    chosen
        .origin
        .claim
        .as_ref()
        .is_some_and(|claim| match &earlier.origin.claim {
            Some(other) => other.metadata().uid != claim.metadata().uid,
            None => Some(earlier.time) < claim.metadata().creation_timestamp,
        })
}

#[cfg(test)]
mod tests {
    use bosun_core::volumes::backups::Origin;
    use bosun_proto::core_v1::PersistentVolumeClaim;

    use super::*;

    /// Each word is a snapshot: its line or `-`, and perhaps the uid of its claim, which was created just before the uid's first snapshot.
    /// Its id is its position. The cluster has the line `b`, and the ancestor `a`.
    #[track_caller]
    fn check(history: &str, expected: &str, expected_warnings: &[&str]) {
        let time = |position: usize| Time::default().plus_seconds(position.try_into().unwrap());
        let words: Vec<_> = history.split(' ').map(|word| word.split_at(1)).collect();
        let snapshot = |(position, (line, uid)): (usize, &(&str, &str))| {
            let mut claim = PersistentVolumeClaim::default();
            claim.metadata_mut().uid = (*uid).to_owned();
            claim.metadata_mut().creation_timestamp =
                words.iter().position(|(_, other)| other == uid).map(time);
            let line = (*line != "-").then(|| (*line).to_owned());
            Snapshot {
                id: position.to_string(),
                time: time(position),
                origin: Origin {
                    claim: line.as_ref().map(|_| claim),
                    line,
                    is_live: *uid == "!",
                    generation: Some(u64::from(*uid == "+")),
                },
                ..Snapshot::default()
            }
        };
        let snapshots: Vec<_> = words.iter().enumerate().map(snapshot).collect();
        let lines = ["a".to_owned(), "b".to_owned()];
        // A refusal names the later snapshot first, and then that of the nearest line.
        let chosen = match (choose(&snapshots, LATEST, &lines), expected.split_once(" or ")) {
            (Err(refusal), Some((later, nearest))) => {
                let refusal = refusal.to_string();
                assert!(
                    refusal.contains(&format!("choose --snapshot {later} ")),
                    "{refusal}"
                );
                assert!(
                    refusal.contains(&format!("or --snapshot {nearest} ")),
                    "{refusal}"
                );
                choose(&snapshots, nearest, &lines).unwrap()
            }
            (chosen, _) => chosen.inspect(|chosen| assert_eq!(chosen.id, expected)).unwrap(),
        };
        let warnings = warnings(&snapshots, chosen, &lines, chosen.time);
        assert_eq!(warnings.len(), expected_warnings.len(), "{warnings:?}");
        for (warning, expected) in warnings.iter().zip(expected_warnings) {
            assert!(warning.contains(expected), "{warning}");
        }
    }

    #[test]
    fn the_nearest_line_counts_and_others_are_named() {
        check("- a a", "2", &[]);
        check("a b b", "2", &[]);
        check("b -", "1", &[]);
        check(
            "a b a",
            "2 or 1",
            &["a (ancestor) has a newer snapshot; --snapshot 2"],
        );
        check(
            "b x x",
            "2 or 0",
            &["x (other cluster) has a newer snapshot; --snapshot 2"],
        );
        check("- x", "1 or 0", &["--snapshot 1"]);
        check("a+ b", "0 or 1", &["created again"]);
        check("x y", "1", &["of line y (other cluster)"]);
    }

    #[test]
    fn a_live_snapshot_and_a_new_claim_are_named() {
        check("b!", "0", &["is live"]);
        check(
            "a1 a1 b2 b2",
            "3",
            &["created again before snapshot 3; --snapshot 1"],
        );
        check("- b2", "1", &["--snapshot 0"]);
        check("x1 b2", "1", &[]);
    }

    #[test]
    fn a_partial_snapshot_is_restored_only_by_its_id() {
        let snapshots = [("whole", false), ("cut", true)].map(|(id, is_partial)| Snapshot {
            id: id.to_owned(),
            is_partial,
            ..Snapshot::default()
        });
        let refusal = choose(&snapshots, LATEST, &[]).unwrap_err().to_string();
        assert!(refusal.contains("cut is partial"), "{refusal}");
        let chosen = choose(&snapshots, "cut", &[]).unwrap();
        assert!(warnings(&snapshots, chosen, &[], chosen.time)[0].contains("cut is partial"));
    }

    #[test]
    fn a_snapshot_from_the_future_is_named() {
        let snapshot = Snapshot::default();
        for (ahead, count) in [(-3_600, 0), (CLOCK_SKEW_SECONDS, 0), (CLOCK_SKEW_SECONDS + 1, 1)] {
            let now = snapshot.time.plus_seconds(-ahead);
            assert_eq!(warnings(&[], &snapshot, &[], now).len(), count, "{ahead}");
        }
    }

    #[test]
    fn an_id_names_one_snapshot() {
        let snapshots = ["ab1", "ab2"].map(|id| Snapshot {
            id: id.to_owned(),
            ..Snapshot::default()
        });
        assert_eq!(choose(&snapshots, "ab1", &[]).unwrap().id, "ab1");
        for (wanted, text) in [("ab", "several"), ("", "no complete"), ("c", "no complete")] {
            assert!(
                choose(&snapshots, wanted, &[])
                    .unwrap_err()
                    .to_string()
                    .contains(text)
            );
        }
    }
}
