//! Completes new objects with what no pure decision can choose: uid, random name suffix, time of creation.

use std::collections::BTreeSet;

use bosun_proto::scalars::Time;
use bosun_proto::{Key, Object};
use uuid::{Builder, Uuid};

use crate::plan::Plan;
use crate::state::{Snapshot, Write};

/// The letters of generated names: no vowels, so that no words come out, and none that look alike. Source:
/// Kubernetes' generated names.
const SUFFIX_LETTERS: &[u8] = b"bcdfghjklmnpqrstvwxz2456789";
const LETTERS: u64 = SUFFIX_LETTERS.len() as u64;
/// How many letters a generated name gets.
const SUFFIX_LENGTH: usize = 5;
/// This many derived names in a row differ only in their last two letters.
const NEIGHBOURS: u64 = LETTERS.pow(2);
/// The distance between two names in a row. Coprime to their number, so that every name is used.
const NEIGHBOURS_STEP: u64 = 431;
/// The most attempts to find a free name. There are 14 million names, so that two are rarely needed.
const NAME_DRAWS_MAX: usize = 32;
/// The longest generated name, suffix included. Source: Kubernetes' generated names.
const GENERATED_NAME_MAX: usize = 63;
/// A longer generateName is cut to this length.
pub const GENERATED_BASE_MAX: usize = GENERATED_NAME_MAX - SUFFIX_LENGTH;

/// The time and a source of randomness, which the caller provides.
pub struct Stamp<'a> {
    /// The leader's clock.
    pub now: Time,
    /// Each call gives 64 fresh random bits.
    pub entropy: &'a mut dyn FnMut() -> u64,
}

impl Stamp<'_> {
    /// Gives a new object its uid, name, time of creation and generation, where it has none yet.
    pub fn complete(&mut self, object: &mut Object) {
        let uid = if object.metadata().uid.is_empty() {
            self.uid()
        } else {
            object.metadata().uid.clone()
        };
        let suffix = (self.entropy)();
        let metadata = object.metadata_mut();
        metadata.uid = uid;
        if metadata.name.is_empty() && !metadata.generate_name.is_empty() {
            metadata.name = generated_name(&metadata.generate_name, &letters(suffix));
        }
        metadata.creation_timestamp.get_or_insert(self.now);
        metadata.generation = metadata.generation.max(1);
    }

    /// Completes every new object of a plan, with names that are free in `snapshot` and differ from each other: a
    /// single name that is taken would make the whole plan fail.
    pub fn complete_plan(&mut self, plan: &mut Plan, snapshot: &Snapshot) {
        let is_unnamed =
            |write: &Write| matches!(write, Write::Create(new) if new.metadata().name.is_empty());
        let draws = plan.writes.iter().any(is_unnamed);
        let mut given = BTreeSet::new();
        for write in &mut plan.writes {
            let is_generated = is_unnamed(write);
            if let Write::Create(object) = write {
                self.complete(object);
                if is_generated {
                    self.draw_again(object, |key| snapshot.get(key).is_none() && !given.contains(key));
                }
                if draws {
                    given.insert(object.key());
                }
            }
        }
    }

    /// Tries names until one is free.
    fn draw_again(&mut self, object: &mut Object, is_free: impl Fn(&Key) -> bool) {
        for _ in 0..NAME_DRAWS_MAX {
            if is_free(&object.key()) {
                break;
            }
            let name = generated_name(&object.metadata().generate_name, &letters((self.entropy)()));
            object.metadata_mut().name = name;
        }
    }

    /// A random uid (UUID version 4).
    pub fn uid(&mut self) -> String {
        let mut bytes = [0; 16];
        bytes[..8].copy_from_slice(&(self.entropy)().to_le_bytes());
        bytes[8..].copy_from_slice(&(self.entropy)().to_le_bytes());
        text_of(Builder::from_random_bytes(bytes).into_uuid())
    }
}

fn letters(mut bits: u64) -> String {
    (0..SUFFIX_LENGTH)
        .map(|_| {
            let letter = usize::try_from(bits % LETTERS).expect("less than the number of letters");
            bits /= LETTERS;
            char::from(SUFFIX_LETTERS[letter])
        })
        .collect()
}

fn generated_name(generate_name: &str, suffix: &str) -> String {
    let base: String = generate_name.chars().take(GENERATED_BASE_MAX).collect();
    base + suffix
}

/// Names that look generated and are the same for the same owner on the same version of the state, so that a decision can say
/// what it creates.
///
/// Objects that an owner creates one after the other have neighbouring names. They are also bound, reported and
/// deleted at about the same time, and the state's trees copy and read fewer nodes for neighbouring changes. A name
/// is not used again before the state has changed millions of times: names are numbers that grow with its version.
#[derive(Debug)]
pub struct DerivedNames {
    next: u64,
}

impl DerivedNames {
    /// The names that an owner uses at one version of the state.
    pub fn new(owner_uid: &str, version: u64) -> Self {
        // Owners start at different numbers, so that their names do not look alike.
        let (_, place) = derived(owner_uid, "").as_u64_pair();
        Self {
            next: (place >> 32) + version,
        }
    }

    /// The next name.
    pub fn draw(&mut self, generate_name: &str) -> String {
        let (block, place) = (self.next / NEIGHBOURS, self.next % NEIGHBOURS);
        self.next += 1;
        // Within a block, names in a row differ visibly, so that they are easy to tell apart.
        let place = (place * NEIGHBOURS_STEP + block % NEIGHBOURS) % NEIGHBOURS;
        let number = block % LETTERS.pow(3) * NEIGHBOURS + place;
        // The letters that a block has in common come first.
        let suffix: String = letters(number).chars().rev().collect();
        generated_name(generate_name, &suffix)
    }
}

/// The uid of an object that is created under this name by a decision on this version of the state. It is the same for the same
/// arguments, so that one transaction can both create the object and refer to it. An object that is deleted and created again
/// gets another uid, because both change the version: clients wait for a deletion until the uid is gone.
pub fn derived_uid(owner_uid: &str, name: &str, version: u64) -> String {
    text_of(derived(owner_uid, &format!("{name}/{version}")))
}

/// 32 hexadecimal digits that depend only on the owner and the text.
pub fn fingerprint(owner_uid: &str, text: &str) -> String {
    derived(owner_uid, text).simple().to_string()
}

/// Ten letters that follow from this content, for a name that has to be the same for the same content.
pub fn letters_of(content: &[u8]) -> String {
    let (first, last) = Uuid::new_v5(&Uuid::NAMESPACE_OID, content).as_u64_pair();
    letters(first) + &letters(last)
}

pub(crate) fn derived(owner_uid: &str, name: &str) -> Uuid {
    let space = Uuid::try_parse(owner_uid).unwrap_or(Uuid::NAMESPACE_OID);
    Uuid::new_v5(&space, name.as_bytes())
}

fn text_of(uid: Uuid) -> String {
    let mut buffer = Uuid::encode_buffer();
    uid.hyphenated().encode_lower(&mut buffer).to_owned()
}

#[cfg(test)]
mod tests {
    use bosun_proto::core_v1::Pod;
    use bosun_proto::meta_v1::ObjectMeta;

    use super::*;

    #[test]
    fn a_generated_name_keeps_within_a_dns_label_and_ends_with_five_letters() {
        let generate_name = "n".repeat(80);
        let mut pod = Object::from(Pod {
            metadata: Some(ObjectMeta {
                generate_name,
                ..ObjectMeta::default()
            }),
            ..Pod::default()
        });
        let mut seed = 7_u64;
        let mut entropy = || {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            seed
        };
        let now = Time::from_millis(1_000);
        Stamp {
            now,
            entropy: &mut entropy,
        }
        .complete(&mut pod);
        let metadata = pod.metadata();
        assert_eq!(metadata.name.len(), GENERATED_NAME_MAX);
        assert!(
            metadata
                .name
                .bytes()
                .skip(58)
                .all(|letter| SUFFIX_LETTERS.contains(&letter))
        );
        assert_eq!(metadata.creation_timestamp, Some(now));
        assert_eq!(metadata.uid.len(), 36);
        assert_eq!(metadata.generation, 1);
    }

    #[test]
    fn a_derived_uid_depends_on_owner_name_and_version_only() {
        let owner = "9d9c9b2e-0000-4000-8000-000000000001";
        assert_eq!(derived_uid(owner, "a-1", 7), derived_uid(owner, "a-1", 7));
        assert_ne!(derived_uid(owner, "a-1", 7), derived_uid(owner, "a-2", 7));
        assert_ne!(derived_uid(owner, "a-1", 7), derived_uid(owner, "a-1", 9));
    }

    #[test]
    fn derived_names_depend_on_owner_and_version_only_and_follow_each_other_without_repetition() {
        let names = |version: u64, count: usize| {
            let mut names = DerivedNames::new("9d9c9b2e-0000-4000-8000-000000000001", version);
            (0..count).map(|_| names.draw("web-")).collect::<Vec<_>>()
        };
        let many = names(7, 50_000);
        assert!(many[0].starts_with("web-") && many[0].len() == 9, "{}", many[0]);
        assert_eq!(many.iter().collect::<BTreeSet<_>>().len(), many.len());
        // After creating a hundred pods, the controller decides on a version that is higher by at least a hundred.
        assert_eq!(names(107, 100), many[100..200]);
        let begins: BTreeSet<&str> = many.iter().map(|name| &name[..7]).collect();
        assert!(begins.len() <= 50_000 / 729 + 2, "{}", begins.len());
    }

    #[test]
    fn names_of_one_plan_differ_even_when_the_letters_drawn_are_the_same() {
        let new = || {
            Write::Create(Object::from(Pod {
                metadata: Some(ObjectMeta {
                    generate_name: "n-".into(),
                    ..ObjectMeta::default()
                }),
                ..Pod::default()
            }))
        };
        let mut plan = Plan {
            writes: vec![new(), new()],
            ..Plan::default()
        };
        // The same letters for the first nine draws: three for each object (uid and name), and three more names.
        let mut draws = 0_u64;
        let mut entropy = || {
            draws += 1;
            draws / 10
        };
        let now = Time::from_millis(1_000);
        Stamp {
            now,
            entropy: &mut entropy,
        }
        .complete_plan(&mut plan, &Snapshot::default());
        assert_ne!(plan.writes[0].key(), plan.writes[1].key());
    }
}
