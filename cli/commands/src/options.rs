//! The options that several verbs have in common.

use bosun_identity::{InvitationText, InvitationTextError};
use clap::builder::{StringValueParser, TypedValueParser};
use clap::{ArgAction, Args as ClapArgs};

/// What every verb understands.
#[derive(Clone, Debug, ClapArgs)]
pub struct Global {
    /// The namespace to work in [default: default]
    #[arg(
        short,
        long,
        global = true,
        value_name = "NAME",
        help_heading = "Global options"
    )]
    pub namespace: Option<String>,
    /// Where the servers are, HOST:PORT, several separated by commas [env: BOSUN_SERVER, except for run FILE] [default: 127.0.0.1:7600]
    #[arg(
        long,
        global = true,
        value_name = "ADDRESSES",
        help_heading = "Global options"
    )]
    pub server: Option<String>,
    /// Which of the clusters to use that `bosun login` has joined [default: your server on this machine or, if there is none, the latest
    /// login]
    #[arg(long, global = true, value_name = "NAME", help_heading = "Global options")]
    pub context: Option<String>,
    /// Log more to standard error; -vv logs even more [env: BOSUN_LOG, RUST_LOG]
    #[arg(short, long, global = true, action = ArgAction::Count, help_heading = "Global options")]
    pub verbose: u8,
}

/// How a verb uses a cluster that is there already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterUse {
    /// Not at all, or only one that its own options name.
    Unused,
    /// It creates or removes the context that `--context` names, so that context need not work.
    Context,
    /// It only reads.
    Read,
    /// It opens a stream to a pod, and sends a command or data that may be secret.
    Streamed,
    /// It changes objects or servers, or sends objects to ask what would change.
    Changed,
}

/// Which objects of a kind, in the verbs that take several.
#[derive(Clone, Debug, Default, ClapArgs)]
pub(crate) struct Selection {
    /// Only objects with these labels, for example app=web,tier!=front
    #[arg(short = 'l', long = "selector", value_name = "LABELS")]
    pub(crate) selector: Option<String>,
    /// Only objects with these fields, for example status.phase!=Succeeded
    #[arg(long, value_name = "FIELDS")]
    pub(crate) field_selector: Option<String>,
    /// In all namespaces
    #[arg(short = 'A', long, conflicts_with = "namespace")]
    pub(crate) all_namespaces: bool,
}

impl Selection {
    /// Whether it selects by labels or fields.
    pub(crate) fn has_selector(&self) -> bool {
        self.selector.is_some() || self.field_selector.is_some()
    }
}

/// An invitation that the user has given. Verbs report an error in it, because clap would repeat the text, and with it the secret.
pub type ParsedInvitation = Result<InvitationText, InvitationTextError>;

/// Reads a [`ParsedInvitation`].
pub fn invitation_parser() -> impl TypedValueParser<Value = ParsedInvitation> {
    StringValueParser::new().map(|text: String| text.parse::<InvitationText>())
}
