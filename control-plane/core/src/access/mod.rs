//! Who may use the cluster: whose key or token a request comes with, whom an Invitation lets in, what ends with a deletion,
//! what agents may say, and what people and programs may do ([`rbac`]). Pure.
//!
//! Keys are known by their hash, and so are the secrets of Invitations: 64 hexadecimal digits, as in the names of
//! Credentials. The caller computes them.

mod account_token;
mod agent_authorization;
pub mod confinement;
mod deletion;
mod founding;
mod invitation;
mod key_owner;
pub mod rbac;
mod signed_token;

pub use account_token::{
    API_AUDIENCES, BoundObject, BoundObjects, CLOCK_DIFFERENCE_MAX, TOKEN_AUDIENCE, TOKEN_ISSUER,
    TokenClaims, TokenError, issue_token, token_issuer,
};
pub use agent_authorization::{AgentMessage, MessageTopic, check_message, relay_id};
pub(crate) use deletion::{end_access, lasting_bindings};
pub use founding::{bootstrap, is_founded};
pub use invitation::{InvitationError, KeyRegistration, REPLACES_NODE, admit_node, admit_user, replace_node};
pub use key_owner::{KeyOwner, owner_of_key};
pub use signed_token::{SecretClaims, SignedToken};
