//! Bosun's nftables table, and the scripts for `nft` that bring it up to date.
//!
//! [`base`] is the part that never changes. Each Service adds a [`Part`], and the policies of each namespace add one. Their
//! names and rules are made of numbers and addresses only, so no text of a user reaches a script.

mod api_egress;
mod base;
pub(crate) mod forwarding;
pub(crate) mod host_ports;
pub(crate) mod loader;
pub(crate) mod policies;
pub(crate) mod services;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use bosun_proto::network::Ipv4Net;
use ring::digest::{SHA256, digest};

pub(crate) use self::base::{Layout, REMOVAL, SERVICE_MARK};

/// The name of the table, in the family `inet`.
pub(crate) const NAME: &str = "bosun";

/// The most address ranges of one Service, or of the policies of one namespace. `nft` reads all ranges again for each change.
const RANGES_MAX: usize = 5_000;

/// Something in the table. Each refers only to those of earlier variants.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Item {
    /// A set of this name. Its content is its declaration, which follows from the name.
    Set(String),
    /// Like a set.
    Map(String),
    /// A chain of this name. Its content is its rules, one on each line.
    Chain(String),
    /// A key in a set or map. Its content is empty, or a colon and the value.
    Element { set: String, key: String },
}

/// Items with their content.
pub(crate) type Part = BTreeMap<Item, String>;

/// What the kernel has beyond the base.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Table {
    /// The items of each part, by a name for the part.
    parts: BTreeMap<String, Vec<Item>>,
    /// The content of each item, and how many parts have the item.
    items: BTreeMap<Item, (String, usize)>,
}

impl Table {
    /// Replaces these parts. Returns the script that does so in the kernel. Its length follows from what changes.
    pub(crate) fn update(&mut self, parts: Vec<(String, Part)>) -> String {
        let mut before = BTreeMap::new();
        for item in parts
            .iter()
            .filter_map(|(name, _)| self.parts.remove(name))
            .flatten()
        {
            if let Entry::Occupied(mut entry) = self.items.entry(item.clone()) {
                let (content, users) = entry.get_mut();
                before.insert(item, Some(content.clone()));
                *users -= 1;
                if *users == 0 {
                    entry.remove();
                }
            }
        }
        for (name, part) in parts.into_iter().filter(|(_, part)| !part.is_empty()) {
            self.parts.insert(name, part.keys().cloned().collect());
            for (item, content) in part {
                let (old, users) = self.items.remove(&item).unzip();
                before.entry(item.clone()).or_insert(old);
                self.items.insert(item, (content, users.unwrap_or(0) + 1));
            }
        }
        let now = |item: &Item| self.items.get(item).map(|(content, _)| content);
        before.retain(|item, old| old.as_ref() != now(item));
        let outdated = before.iter().rev().filter(|(_, old)| old.is_some());
        let removals = outdated.map(|(item, _)| match item {
            // An element may still lead to the chain.
            Item::Chain(name) if now(item).is_some() => format!("flush chain inet {NAME} {name}\n"),
            item => item.deletion(),
        });
        let additions = before.keys().filter_map(|item| Some(item.addition(now(item)?)));
        removals.chain(additions).collect()
    }

    /// The part of this name; empty if there is none.
    fn part(&self, name: &str) -> Part {
        let items = self.parts.get(name).into_iter().flatten();
        items
            .map(|item| (item.clone(), self.items[item].0.clone()))
            .collect()
    }
}

/// Adds a set of ranges that do not overlap, and returns its name. A rule holds only about 60 comparisons.
fn add_ranges(part: &mut Part, ranges: &[Ipv4Net]) -> String {
    let mut declaration = "type ipv4_addr; flags interval".to_owned();
    if !ranges.is_empty() {
        let elements: Vec<_> = ranges.iter().map(Ipv4Net::to_string).collect();
        declaration = format!("{declaration}; elements = {{ {} }}", elements.join(", "));
    }
    let name = name_by_content("ranges", declaration.as_bytes());
    part.insert(Item::Set(name.clone()), declaration);
    name
}

/// Equal items share such a name. The digest keeps one team from choosing the name of another team's item.
fn name_by_content(prefix: &str, content: &[u8]) -> String {
    let digest = digest(&SHA256, content);
    let first = digest.as_ref().first_chunk().expect("SHA-256 has 32 bytes");
    format!("{prefix}-{:032x}", u128::from_be_bytes(*first))
}

impl Item {
    fn element(set: &str, key: String) -> Self {
        let set = set.to_owned();
        Self::Element { set, key }
    }

    fn addition(&self, content: &str) -> String {
        match self {
            Self::Set(name) => format!("add set inet {NAME} {name} {{ {content}; }}\n"),
            Self::Map(name) => format!("add map inet {NAME} {name} {{ {content}; }}\n"),
            Self::Chain(name) => {
                let rules = content
                    .lines()
                    .map(|rule| format!("add rule inet {NAME} {name} {rule}\n"));
                [format!("add chain inet {NAME} {name}\n")]
                    .into_iter()
                    .chain(rules)
                    .collect()
            }
            Self::Element { set, key } => format!("add element inet {NAME} {set} {{ {key} {content} }}\n"),
        }
    }

    fn deletion(&self) -> String {
        match self {
            Self::Set(name) => format!("delete set inet {NAME} {name}\n"),
            Self::Map(name) => format!("delete map inet {NAME} {name}\n"),
            Self::Chain(name) => format!("delete chain inet {NAME} {name}\n"),
            Self::Element { set, key } => format!("delete element inet {NAME} {set} {{ {key} }}\n"),
        }
    }
}
