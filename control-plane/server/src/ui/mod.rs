//! The web page at `/ui`: its files, and the sessions of browsers on other machines.
//!
//! The page itself uses the Kubernetes API like every other client, with the rights of the person who looks at it.
//! [`crate::api::rest`] serves it.

mod files;
mod sessions;

pub(crate) use files::{is_file, is_page, respond};
pub(crate) use sessions::{PageSessions, TOKEN_PREFIX};

/// Where a browser exchanges a link for a session, and ends it.
pub(crate) const SESSION_PATH: &str = "/ui/session";
