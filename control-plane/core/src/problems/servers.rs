//! What is wrong with a server, for `bosun status`, `bosun servers`, the web page and Notifications. Servers are no objects, so the
//! leader supplies the facts.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// How long a server may be silent. A restart and a busy machine are no news.
pub const SILENT_MAX: Duration = Duration::from_secs(5);

/// The servers of a cluster, as one of them knows them.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServerReport {
    /// All members.
    pub servers: Vec<ServerFacts>,
    /// Only a leader knows when each server has answered.
    pub has_leader: bool,
    /// Why no server leads. Empty during an ordinary election.
    pub outage: String,
}

/// What is known of one server.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "these facts are independent, and programs read them as JSON"
)]
pub struct ServerFacts {
    /// Its name.
    pub name: String,
    /// Where the other servers reach it.
    pub address: String,
    /// Whether it leads.
    pub leader: bool,
    /// Whether it votes.
    pub voter: bool,
    /// When it has last answered the leader. `None` if it has not since the election.
    pub answered_ms_ago: Option<u64>,
    /// While no server leads: whether it answers the server that was asked.
    pub answers: Option<bool>,
    /// Its release, if that was asked for and it has answered.
    pub version: Option<String>,
    /// Whether its state differs from that of the others.
    pub differs: bool,
    /// Whether it has lost a part of its log.
    pub has_damaged_log: bool,
}

/// A problem of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerProblem {
    /// It has stopped, and must keep its data.
    StateDiffers,
    /// It has stopped, and repairs itself.
    DamagedLog,
    /// The leader gets no answer, and knows no reason.
    Silent,
}

impl ServerFacts {
    /// Its problem, by the facts of a leader. A server with bad data is silent too, but starting it again would not help.
    pub fn problem(&self) -> Option<ServerProblem> {
        if self.differs {
            Some(ServerProblem::StateDiffers)
        } else if self.has_damaged_log {
            Some(ServerProblem::DamagedLog)
        } else {
            let silence = self.answered_ms_ago.map(Duration::from_millis);
            (!self.leader && is_silent(silence)).then_some(ServerProblem::Silent)
        }
    }
}

/// Whether a server counts as silent. `silence` is the time since its last answer to the leader, or `None` if it has given none.
pub fn is_silent(silence: Option<Duration>) -> bool {
    silence.is_none_or(|silence| silence >= SILENT_MAX)
}

impl ServerProblem {
    /// A word for programs.
    pub const fn reason(self) -> &'static str {
        match self {
            Self::StateDiffers => "StateDiffers",
            Self::DamagedLog => "DamagedLog",
            Self::Silent => "Silent",
        }
    }

    /// The rest of a sentence that begins with the server.
    pub fn predicate(self) -> &'static str {
        match self {
            Self::StateDiffers => {
                "differs from the others, and may have the only copy of acknowledged changes. Keep its data directory, and see \
                 \"Servers differ\" in docs/operate/operations.md"
            }
            Self::DamagedLog => {
                "has lost a part of its log. It joins again by itself as soon as the others have a leader"
            }
            Self::Silent => "does not answer",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bad_data_comes_before_silence() {
        for (facts, expected) in [
            (r#"{"answeredMsAgo": 4999}"#, ""),
            (r#"{"answeredMsAgo": 5000}"#, "Silent"),
            ("{}", "Silent"),
            (r#"{"leader": true}"#, ""),
            (r#"{"hasDamagedLog": true}"#, "DamagedLog"),
            (r#"{"differs": true, "hasDamagedLog": true}"#, "StateDiffers"),
            (r#"{"differs": true, "answeredMsAgo": 0}"#, "StateDiffers"),
        ] {
            let problem = serde_json::from_str::<ServerFacts>(facts).unwrap().problem();
            assert_eq!(problem.map_or("", ServerProblem::reason), expected, "{facts}");
        }
    }
}
