//! Keys and certificates, and the connections on which both ends prove who they are.
//!
//! - People, programs and nodes have a [`ClientKey`]. A cluster knows them by its digest.
//! - Servers have a certificate that the cluster's authority has signed. The authority's key is in the [`Keyring`], which
//!   every server has.
//! - The [`DataKeys`] in the keyring encrypt what servers store, and a [`BackupKey`] encrypts the backups.
//! - Programs may have a token that the [`TokenSigner`] of the keyring has signed.
//!
//! Who may do what is decided elsewhere. Certificates are valid from 1970 to 9999 and are checked at a fixed time, so no
//! clock and no date can lock out a server or a node.

mod authority;
mod backup_key;
mod certified_key;
mod client_key;
mod data_keys;
mod handshakes;
mod invitation_text;
mod key_format;
mod keyring;
mod server_tls;
mod tls_error;
mod tls_network;
mod tls_settings;
#[cfg(test)]
mod tls_tests;
mod token_key;
mod token_signer;
mod trusted_certificates;
mod unverified_tls;

pub use authority::{API_SERVICE_NAMES, Authority, AuthorityDigest, COMMON_SERVER_NAME};
pub use backup_key::BackupKey;
pub use bosun_host::{KeyDigest, MalformedDigest};
pub use certified_key::sha256;
pub use client_key::ClientKey;
pub use data_keys::{DataKey, DataKeys, DecryptionError, StoredText};
pub use invitation_text::{InvitationText, InvitationTextError, Secret};
pub use key_format::to_sec1_pem;
pub use keyring::{EarlyInvitation, Keyring, KeyringError};
pub use server_tls::ServerTls;
pub use tls_error::tls_error;
pub use tls_network::{Fallback, ServerTrust, TlsClient, TlsNetwork};
pub use token_key::TokenKey;
pub use token_signer::TokenSigner;
pub use trusted_certificates::{certificates_in, client_trusting, connect_trusting, default_provider};
pub use unverified_tls::connect_unverified;

/// Why a key, a certificate or TLS cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// A certificate cannot be made.
    #[error("cannot make a certificate: {0}")]
    Certificate(#[from] rcgen::Error),
    /// A text does not contain a private key and its certificate, or one of them cannot be used.
    #[error("cannot read a key and its certificate: {0}")]
    Malformed(String),
    /// A key cannot be made.
    #[error("the system gives no random numbers, so a key cannot be made")]
    NoRandomness,
    /// The thread for the handshakes of clients cannot be started.
    #[error("cannot start a thread: {0}")]
    Thread(std::io::Error),
    /// TLS does not accept the key or the certificate.
    #[error("cannot set up TLS: {0}")]
    Tls(#[from] rustls::Error),
}
