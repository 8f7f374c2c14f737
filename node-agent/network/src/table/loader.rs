//! Loads parts into the kernel. A part that the kernel refuses gives way to its fallback, and all other parts go on.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Error, Result};
use bosun_proto::node::NetworkWarning;

use super::{Part, Table};

/// The pause before a refused part is tried again. The kernel may only have lacked memory or a module.
const RETRY_PAUSE: Duration = Duration::from_mins(1);

/// Why the kernel has refused a transaction. The transaction has changed nothing.
pub(crate) type Refusal = String;
/// Carries out a script as one transaction. The outer error means that no script can succeed.
pub(crate) type Nft<'a> = &'a mut dyn FnMut(&str) -> Result<Result<(), Refusal>>;

/// A part that the table should have.
#[derive(Clone, Debug, Default)]
pub(crate) struct Wanted {
    pub(crate) name: String,
    pub(crate) part: Part,
    /// What the table gets if the kernel refuses the part.
    pub(crate) fallback: Part,
    /// The objects that get an Event in that case. Each message says what the fallback means for users.
    pub(crate) warnings: Vec<NetworkWarning>,
}

/// What the kernel has, and what it has refused.
#[derive(Default)]
pub(crate) struct Loader {
    table: Table,
    refused: BTreeMap<String, Refused>,
}

struct Refused {
    wanted: Wanted,
    why: Refusal,
    at: Instant,
}

impl Loader {
    /// Replaces these parts. `base` is the script that begins a new table. After an error, nothing is known of the table.
    pub(crate) fn load(
        &mut self,
        base: Option<&str>,
        mut wanted: Vec<Wanted>,
        now: Instant,
        nft: Nft<'_>,
    ) -> Result<()> {
        wanted.retain(|wanted| {
            let refused = self.refused.get(&wanted.name);
            refused.is_none_or(|refused| refused.wanted.part != wanted.part || refused.is_due(now))
        });
        for wanted in &wanted {
            self.refused.remove(&wanted.name);
        }
        if let Some(base) = base {
            if self.attempt(base, &wanted, |wanted| &wanted.part, nft)?.is_ok() {
                return Ok(());
            }
            // With the fallbacks, so that no pod is open in the meantime.
            self.attempt(base, &wanted, |wanted| &wanted.fallback, nft)?
                .map_err(Error::msg)?;
        }
        self.load_or_split(&wanted, now, nft)
    }

    /// The names of the refused parts that should be loaded again.
    pub(crate) fn due(&self, now: Instant) -> impl Iterator<Item = String> {
        let due = self
            .refused
            .iter()
            .filter(move |(_, refused)| refused.is_due(now));
        due.map(|(name, _)| name.clone())
    }

    /// One warning for each object of a refused part.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = NetworkWarning> {
        self.refused.values().flat_map(|Refused { wanted, why, .. }| {
            wanted.warnings.iter().map(move |warning| NetworkWarning {
                message: format!("{}, because nft has refused the rules: {why}", warning.message),
                ..warning.clone()
            })
        })
    }

    /// Finds refused parts by bisection. That also helps where only the size of a transaction is refused, as in a user namespace.
    fn load_or_split(&mut self, wanted: &[Wanted], now: Instant, nft: Nft<'_>) -> Result<()> {
        let Err(why) = self.attempt("", wanted, |wanted| &wanted.part, nft)? else {
            return Ok(());
        };
        let [one] = wanted else {
            let (first, second) = wanted.split_at(wanted.len() / 2);
            self.load_or_split(first, now, nft)?;
            return self.load_or_split(second, now, nft);
        };
        self.attempt("", wanted, |wanted| &wanted.fallback, nft)?
            .map_err(Error::msg)?;
        let (wanted, at) = (one.clone(), now);
        self.refused.insert(one.name.clone(), Refused { wanted, why, at });
        Ok(())
    }

    fn attempt(
        &mut self,
        base: &str,
        wanted: &[Wanted],
        content: fn(&Wanted) -> &Part,
        nft: Nft<'_>,
    ) -> Result<Result<(), Refusal>> {
        let names = wanted.iter().map(|wanted| wanted.name.clone());
        let before = names.clone().map(|name| (name.clone(), self.table.part(&name)));
        let before = before.collect();
        let after = names.zip(wanted.iter().map(content).cloned()).collect();
        let script = base.to_owned() + &self.table.update(after);
        let outcome = if script.is_empty() { Ok(()) } else { nft(&script)? };
        if outcome.is_err() {
            self.table.update(before);
        }
        Ok(outcome)
    }
}

impl Refused {
    fn is_due(&self, now: Instant) -> bool {
        now >= self.at + RETRY_PAUSE
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "any instant will do")]
mod tests {
    use super::*;
    use crate::table::Item;

    fn wanted(name: &str, rule: &str) -> Wanted {
        let chain = |rule: &str| Part::from([(Item::Chain(name.to_owned()), rule.to_owned())]);
        Wanted {
            name: name.to_owned(),
            part: chain(rule),
            fallback: chain("drop"),
            warnings: vec![NetworkWarning::default()],
        }
    }

    /// Loads rules by their chain into a kernel that refuses the word `bad`, and more than three rules at once.
    /// Returns the added rules, and how many scripts were tried.
    fn load(loader: &mut Loader, base: Option<&str>, rules: &str, now: Instant) -> (String, usize) {
        let (mut added, mut scripts) = (Vec::new(), 0);
        let mut nft = |script: &str| {
            scripts += 1;
            if script.contains("bad") || script.matches("accept").count() > 3 {
                return Ok(Err("no".to_owned()));
            }
            let rules = script
                .lines()
                .filter_map(|line| line.strip_prefix("add rule inet bosun "));
            added.extend(rules.map(str::to_owned));
            Ok(Ok(()))
        };
        let rules = rules.split(", ").map(|rule| rule.split_once(' ').unwrap());
        let parts = rules.map(|(name, rule)| wanted(name, rule)).collect();
        loader.load(base, parts, now, &mut nft).unwrap();
        (added.join(", "), scripts)
    }

    #[test]
    fn a_refused_part_gets_its_fallback_and_is_tried_again_later_or_when_it_changes() {
        let (mut loader, now) = (Loader::default(), Instant::now());
        let (added, _) = load(&mut loader, None, "a accept, b bad, c accept", now);
        assert_eq!(added, "a accept, b drop, c accept");
        assert_eq!((loader.warnings().count(), loader.due(now).count()), (1, 0));
        assert_eq!(
            load(&mut loader, None, "a return, b bad", now),
            ("a return".to_owned(), 1)
        );
        let later = now + RETRY_PAUSE;
        assert!(loader.due(later).eq(["b"]));
        assert_eq!(load(&mut loader, None, "b bad", later), (String::new(), 1));
        assert_eq!(load(&mut loader, None, "b accept", later).0, "b accept");
        assert_eq!(loader.warnings().count(), 0);
    }

    #[test]
    fn a_table_that_is_too_large_for_one_transaction_begins_closed_and_is_loaded_in_pieces() {
        let (mut loader, all) = (Loader::default(), "a accept, b accept, c accept, d accept");
        let (added, _) = load(&mut loader, Some("base\n"), all, Instant::now());
        assert_eq!(added, format!("{}, {all}", all.replace("accept", "drop")));
        assert_eq!(loader.warnings().count(), 0);
    }

    #[test]
    fn a_refused_base_is_an_error() {
        let mut nft = |_: &str| Ok(Err("no".to_owned()));
        let loaded = Loader::default().load(Some("base\n"), Vec::new(), Instant::now(), &mut nft);
        assert_eq!(loaded.unwrap_err().to_string(), "no");
    }
}
