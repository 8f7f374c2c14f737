//! Objects of which only so many are kept, in the order in which they are deleted.

use bosun_proto::Key;
use bosun_proto::scalars::Time;
use imbl::OrdMap;

/// Part of the indexes of the state.
#[derive(Clone, Debug, Default)]
pub struct OldestFirst {
    /// The length of each object's encoding.
    sizes: OrdMap<(Time, Key), usize>,
    /// The sum of `sizes`.
    bytes: usize,
}

impl OldestFirst {
    /// The oldest objects, without which the rest is within both limits.
    pub fn surplus(&self, count_max: usize, bytes_max: usize) -> impl Iterator<Item = &Key> {
        let (mut count, mut bytes) = (self.sizes.len(), self.bytes);
        // Nearly every call finds none, and starting to walk the tree takes an allocation.
        let all = (count > count_max || bytes > bytes_max).then(|| self.sizes.iter());
        all.into_iter().flatten().map_while(move |((_, key), size)| {
            let is_surplus = count > count_max || bytes > bytes_max;
            count -= 1;
            bytes -= size;
            is_surplus.then_some(key)
        })
    }

    /// `old` is the object's time until now, `new` its time and size from now on; `None` while it does not belong here.
    pub(super) fn update(&mut self, key: &Key, old: Option<Time>, new: Option<(Time, usize)>) {
        if let Some(time) = old {
            self.bytes -= self.sizes.remove(&(time, key.clone())).unwrap_or(0);
        }
        if let Some((time, size)) = new {
            self.sizes.insert((time, key.clone()), size);
            self.bytes += size;
        }
    }
}
