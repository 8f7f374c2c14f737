//! For tests that tell a server who leads, without raft.

use bosun_raft::{Leader, Leadership, ServerAddress};

pub(crate) fn server(server_id: u64) -> Leader {
    let server = ServerAddress {
        name: format!("s{server_id}"),
        address: format!("s{server_id}:1"),
        ..ServerAddress::default()
    };
    Leader { server_id, server }
}

/// What server `here` thinks when `leader` leads.
pub(crate) fn led_by(here: u64, leader: Option<u64>) -> Leadership {
    Leadership {
        elected: leader == Some(here),
        leader: leader == Some(here),
        term: leader.unwrap_or(0),
        since: None,
        current: leader.map(server),
    }
}
