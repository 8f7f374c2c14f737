//! The key of a person, program or node.

use std::fmt;
use std::io;
use std::path::Path;

use bosun_host::{Disk, KeyDigest};
use rcgen::{ExtendedKeyUsagePurpose, KeyUsagePurpose};

use crate::IdentityError;
use crate::certified_key::{CertifiedKey, certificate_params, digest_of_key};

/// The subject of the certificate. Nobody reads a name from it: the cluster knows who has which key.
const SUBJECT: &str = "bosun client";

/// The key of a person, program or node, with a certificate that it has signed itself. Made once, and kept in a file that
/// only its owner may read.
#[derive(Clone)]
pub struct ClientKey {
    key: CertifiedKey,
    digest: KeyDigest,
}

impl ClientKey {
    /// Makes a key.
    pub fn generate() -> Result<Self, IdentityError> {
        Self::of(CertifiedKey::self_signed(&Self::params(SUBJECT))?)
    }

    /// The same key with a certificate in the name of its user. Some clients show that name; servers go by the key alone.
    pub fn named(&self, user: &str) -> Result<Self, IdentityError> {
        let key = self.key.key_pair()?;
        let certificate = Self::params(user).self_signed(&key)?;
        Self::of(CertifiedKey::new(&key, certificate.der()))
    }

    fn params(subject: &str) -> rcgen::CertificateParams {
        let mut params = certificate_params(subject);
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        params
    }

    /// Reads the private key and its certificate, in any order, in PEM.
    pub fn from_pem(text: &str) -> Result<Self, IdentityError> {
        Self::of(CertifiedKey::from_pem(text)?)
    }

    /// Reads the key at `path`. If there is no file, makes a key and writes it there first.
    pub fn load_or_create(disk: &dyn Disk, path: &Path) -> io::Result<Self> {
        let name = |error: &dyn fmt::Display| format!("key {}: {error}", path.display());
        match disk.read(path) {
            Ok(content) => Self::from_pem(&String::from_utf8_lossy(&content))
                .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, name(&error))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let key = Self::generate().map_err(|error| io::Error::other(name(&error)))?;
                disk.write_secret(path, key.key.to_pem().as_bytes())
                    .map_err(|error| io::Error::new(error.kind(), name(&error)))?;
                Ok(key)
            }
            Err(error) => Err(io::Error::new(error.kind(), name(&error))),
        }
    }

    fn of(key: CertifiedKey) -> Result<Self, IdentityError> {
        let digest = digest_of_key(key.certificate())?;
        Ok(Self { key, digest })
    }

    /// By what a cluster knows the key.
    pub fn digest(&self) -> KeyDigest {
        self.digest
    }

    /// The certificate, in PEM.
    pub fn certificate_pem(&self) -> String {
        self.key.certificate_pem()
    }

    /// The private key, in PEM.
    pub fn private_key_pem(&self) -> String {
        self.key.private_key_pem()
    }

    pub(crate) fn certified_key(&self) -> &CertifiedKey {
        &self.key
    }
}

impl fmt::Debug for ClientKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "ClientKey({})", self.digest)
    }
}

#[cfg(test)]
mod tests {
    use bosun_host::Host;

    use super::*;

    #[test]
    fn a_key_is_made_once() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("key.pem");
        let disk = Host::system().disk;
        let made = ClientKey::load_or_create(&*disk, &path).unwrap();
        let read = ClientKey::load_or_create(&*disk, &path).unwrap();
        assert_eq!(made.digest(), read.digest());
        assert_eq!(made.private_key_pem(), read.private_key_pem());
        assert_ne!(made.digest(), ClientKey::generate().unwrap().digest());
    }

    #[test]
    fn a_damaged_key_is_named_and_not_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("key.pem");
        let disk = Host::system().disk;
        let certificate = ClientKey::generate().unwrap().certificate_pem();
        for content in ["", "nonsense", certificate.as_str()] {
            disk.write_atomically(&path, content.as_bytes()).unwrap();
            let error = ClientKey::load_or_create(&*disk, &path).unwrap_err();
            assert!(error.to_string().contains("key.pem"), "{error}");
            assert_eq!(disk.read(&path).unwrap(), content.as_bytes());
        }
    }

    #[test]
    fn a_name_changes_the_certificate_but_not_the_key() {
        let key = ClientKey::generate().unwrap();
        let named = key.named("ada").unwrap();
        assert_eq!(named.digest(), key.digest());
        let common_name = b"\x55\x04\x03\x0c\x03ada";
        assert!(
            named
                .key
                .certificate()
                .windows(common_name.len())
                .any(|bytes| bytes == common_name)
        );
    }
}
