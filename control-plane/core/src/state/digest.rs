//! The part of the state that servers compare by a digest. It is the same on all healthy servers of one release, whether they have replayed
//! the log or received a snapshot, and whichever releases they ran before.

use std::io::{self, Write};

use bosun_proto::{Kind, Object};

use super::persist::{write_message, write_object};
use super::snapshot::Snapshot;
use super::write::version_of;

/// States can be compared after an entry of this format or a later one.
const DIGEST_FORMAT: u32 = 6;

/// The newest format that a state has applied, from [`DIGEST_FORMAT`] on. No older release can apply such an entry, so all servers record the
/// same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct NewestFormat {
    pub(super) format: u32,
    /// The version of the state before the first entry of this format.
    pub(super) since: u64,
}

impl NewestFormat {
    /// The value after a state at this version has begun to apply an entry of this format.
    pub(super) fn after(self, format: u32, version: u64) -> Self {
        if format >= DIGEST_FORMAT && format > self.format {
            return Self {
                format,
                since: version,
            };
        }
        self
    }
}

impl Snapshot {
    /// Whether a stored object was certainly written after this entry format had begun.
    pub fn was_written_since(&self, format: u32, object: &Object) -> bool {
        self.newest_format.format >= format && version_of(object) > self.newest_format.since
    }
}

/// Writes the bytes that a digest covers: the version of the state, its objects and its used keys. Of an object that was last written before the newest
/// format began, only uid and version count, because an older release may have dropped fields that it did not know.
pub fn write_digested(state: &Snapshot, out: &mut dyn Write) -> io::Result<()> {
    out.write_all(&state.version().to_le_bytes())?;
    for object in Kind::STORED.iter().flat_map(|kind| state.list(*kind, None)) {
        let version = version_of(object);
        if version > state.newest_format.since {
            write_object(object, out)?;
        } else {
            out.write_all(object.metadata().uid.as_bytes())?;
            out.write_all(&version.to_le_bytes())?;
        }
    }
    state
        .used_keys
        .to_wire()
        .try_for_each(|used| write_message(&used, out))
}

#[cfg(test)]
mod tests {
    use bosun_proto::core_v1::Namespace;
    use bosun_proto::log;
    use bosun_proto::meta_v1::ObjectMeta;
    use bosun_proto::scalars::Time;

    use super::*;
    use crate::state::{self, Command, Machine, NO_REQUEST, encode_snapshot};

    /// Applies words such as `5:a:x`: an entry of format 5 that creates the object `a` with the content `x`. At `snapshot`, the state is
    /// encoded and decoded. At `old-snapshot`, it also loses its format, as with a release that knows only formats up to 5.
    fn digested(steps: &str) -> Vec<u8> {
        let mut machine = Machine::default();
        for step in steps.split_whitespace() {
            let [format, name, content] = step.split(':').collect::<Vec<_>>()[..] else {
                let mut bytes = Vec::new();
                encode_snapshot(&machine.snapshot(), &mut bytes).unwrap();
                let mut state = Snapshot::decode(&mut bytes.as_slice()).unwrap();
                if step == "old-snapshot" {
                    state.set_entry_format(0);
                }
                machine = Machine::new(state);
                continue;
            };
            let object = Namespace {
                metadata: Some(ObjectMeta {
                    name: name.into(),
                    uid: name.into(),
                    generate_name: content.into(),
                    ..ObjectMeta::default()
                }),
                ..Namespace::default()
            };
            let command = Command {
                request_id: NO_REQUEST,
                time: Time::from_seconds(1),
                writes: vec![state::Write::Create(object.into())],
            };
            let format = format.parse().unwrap();
            let commands = vec![command.into_wire(format, &machine.snapshot())];
            machine.apply(log::Entry { commands, format }).unwrap();
        }
        let mut bytes = Vec::new();
        write_digested(&machine.snapshot(), &mut bytes).unwrap();
        bytes
    }

    #[test]
    fn only_real_differences_count() {
        for (other, is_equal) in [
            ("5:a:x old-snapshot 6:b:x 6:c:x", true),
            ("5:a:x 6:b:x snapshot 6:c:x snapshot", true),
            // An older release has dropped a field.
            ("5:a: 6:b:x 6:c:x", true),
            ("5:z:x 6:b:x 6:c:x", false),
            ("5:a:x 6:b:y snapshot 6:c:x", false),
            ("5:a:x 6:b:x", false),
        ] {
            assert_eq!(
                digested("5:a:x 6:b:x 6:c:x") == digested(other),
                is_equal,
                "{other}"
            );
        }
    }
}
