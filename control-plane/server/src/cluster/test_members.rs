//! Memberships for tests of what is decided on them.

use bosun_raft::{Member, Members, ServerAddress, ServerId};

/// A voter that has the data keys with these numbers, see [`key_numbers`].
pub(super) fn member_with_keys(server_id: ServerId, name: &str, data_keys: &str) -> Member {
    Member {
        server_id,
        server: ServerAddress {
            name: name.to_owned(),
            address: name.to_owned(),
            entry_format: 4,
            data_keys: key_numbers(data_keys),
        },
        voter: true,
        heard: None,
        matched_index: None,
    }
}

/// The numbers of data keys in a text such as `1 7`.
pub(super) fn key_numbers(text: &str) -> Vec<u64> {
    let numbers = text.split_whitespace();
    numbers.map(|number| number.parse().unwrap()).collect()
}

pub(super) fn members_seen(servers: Vec<Member>, settled: bool) -> Members {
    let mut members = Members::default();
    (members.servers, members.settled) = (servers, settled);
    members
}
