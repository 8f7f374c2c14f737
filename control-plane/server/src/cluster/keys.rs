//! The keyring in the data directory, and what the server does with it: it speaks TLS with everybody, and first of all with
//! other servers.

use std::io;
use std::path::Path;
use std::sync::Arc;

use bosun_host::{Disk, Host, Network};
use bosun_identity::{Fallback, Keyring, ServerTls, TokenSigner};
use bosun_proto::access_v1::Invitation;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_raft::stored_servers;

use super::identity::ServerIdentity;
use super::peers;
use super::startup::{FOUNDER, raft_directory};
use crate::api::authentication::Authenticator;
use crate::config::{Config, Keys};

/// The name of the file in the data directory.
pub(super) const FILE_NAME: &str = "keyring";

/// Reads the keyring in the data directory, after copying or making it if need be. `None` if the server has to do without.
/// The others reach the server at `address`.
pub(crate) async fn load(config: &Config, host: &Host, address: &str) -> Result<Option<Keyring>, String> {
    let (loading, config, address) = (host.clone(), config.clone(), address.to_owned());
    let load = move || load_now(&loading, &config, &address);
    let loaded = host.workers.run("keyring-read", load).await;
    loaded.map_err(|error| error.to_string())?
}

fn load_now(host: &Host, config: &Config, address: &str) -> Result<Option<Keyring>, String> {
    let disk = &*host.disk;
    let keyring = read_or_make(host, config, address)?;
    if keyring.is_some() {
        let path = config.data_directory.join(FILE_NAME);
        Keyring::mark_in_use(disk, &path).map_err(|error| error.to_string())?;
    }
    Ok(keyring)
}

fn read_or_make(host: &Host, config: &Config, address: &str) -> Result<Option<Keyring>, String> {
    let disk = &*host.disk;
    let path = config.data_directory.join(FILE_NAME);
    let read = |path: &Path| Keyring::read(disk, path).map_err(|error| error.to_string());
    let new = match &config.keys {
        Keys::None => return Ok(None),
        Keys::DataDirectory => {
            if let Some(present) = read(&path)? {
                return Ok(Some(present));
            }
            let only_joins = !config.may_found && !has_begun(disk, config)?;
            if only_joins
                || config.servers.iter().any(|server| server != address)
                || has_joined(disk, config)?
            {
                // The others could not know a keyring that this server makes.
                return Ok(None);
            }
            if Keyring::is_in_use(disk, &path).map_err(|error| error.to_string())? {
                return Err(lost_keyring(&path));
            }
            // Checked last, because this reads the whole log. A server without others does that once, and has a keyring then.
            if has_others(host, config)? {
                return Ok(None);
            }
            Keyring::generate().map_err(|error| error.to_string())?
        }
        Keys::File(file) => match (read(file)?, read(&path)?) {
            (Some(given), None) => given,
            (None, None) => return Err(no_file(file)),
            (Some(given), Some(present)) if given.authority.digest() != present.authority.digest() => {
                // Otherwise the server was started with the wrong file, and nothing depends on that yet.
                if has_begun(disk, config)? {
                    return Err(other_keyring(file, &path));
                }
                given
            }
            // The given file is not needed after the first start, and may have been deleted.
            (_, Some(present)) => return Ok(Some(present)),
        },
    };
    new.write(disk, &path).map_err(|error| error.to_string())?;
    Ok(Some(new))
}

/// Whether the server belongs to a cluster that another one has formed. It does not need `--servers` any more.
fn has_joined(disk: &dyn Disk, config: &Config) -> Result<bool, String> {
    Ok(read_identity(disk, config)?.is_some_and(|identity| identity.server_id != FOUNDER))
}

/// Whether the server has ever been part of a cluster.
fn has_begun(disk: &dyn Disk, config: &Config) -> Result<bool, String> {
    let has_log = match disk.list(&raft_directory(&config.data_directory)) {
        Ok(names) => !names.is_empty(),
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    };
    Ok(has_log || read_identity(disk, config)?.is_some())
}

fn read_identity(disk: &dyn Disk, config: &Config) -> Result<Option<ServerIdentity>, String> {
    ServerIdentity::read(disk, &config.data_directory).map_err(|error| error.to_string())
}

/// Whether the cluster that this server has formed has other servers.
fn has_others(host: &Host, config: &Config) -> Result<bool, String> {
    // The log may be damaged.
    if peers::are_recorded(&*host.disk, &config.data_directory) {
        return Ok(true);
    }
    let servers = stored_servers(host, &raft_directory(&config.data_directory));
    Ok(servers.map_err(|error| error.to_string())? > 1)
}

fn lost_keyring(path: &Path) -> String {
    let directory = path.parent().unwrap_or(path);
    format!(
        "keyring {}: the file is missing, and the log and the snapshots can only be decrypted with it; copy it from another server, or from \
         a copy of this directory. If there is neither, move {} away, and begin with a backup (--restore) or with a new cluster",
        path.display(),
        directory.display()
    )
}

fn no_file(file: &Path) -> String {
    format!(
        "--keys {}: there is no such file; copy the file keyring from the data directory of another server or, for a new cluster, make \
         one with `bosun keys new FILE` and copy it to each server",
        file.display()
    )
}

fn other_keyring(file: &Path, path: &Path) -> String {
    format!(
        "--keys {}: the server already has another keyring, {}; leave out --keys and give that file to the other servers, or remove \
         it if it is the wrong one",
        file.display(),
        path.display()
    )
}

/// The invitations that were made before the cluster had a server.
pub(crate) fn early_invitations(keyring: Option<&Keyring>) -> Vec<Invitation> {
    let invitations = keyring.map_or(&[][..], |keyring| keyring.invitations.as_slice());
    let invitations = invitations.iter().map(|early| Invitation {
        metadata: Some(ObjectMeta {
            name: early.id.clone(),
            ..ObjectMeta::default()
        }),
        secret_hash: early.secret_hash.clone(),
        expiration_seconds: early.expiration_seconds,
        single_use: early.single_use,
        ..Invitation::default()
    });
    invitations.collect()
}

/// What a server with this number (0 before it has one) sends and answers by: `host`, whose network speaks TLS with other
/// servers, and `authenticator`, which speaks it with all clients. Both are unchanged without a keyring.
pub(crate) fn secure(
    keyring: Option<&Keyring>,
    number: u64,
    config: &Config,
    host: &Host,
    authenticator: &Authenticator,
) -> Result<(Host, Authenticator), String> {
    let Some(keyring) = keyring else {
        return Ok((host.clone(), authenticator.clone()));
    };
    let fallback = if config.insecure_plaintext {
        Fallback::PlainText
    } else {
        Fallback::PlainTextOnLoopback
    };
    let tls = ServerTls::new(keyring, number, &authenticator.host_names(), &*host.workers);
    let tls = tls.map_err(|error| error.to_string())?;
    let network = tls.network(Arc::clone(&host.network), fallback);
    let network: Arc<dyn Network> = network.map_err(|error| error.to_string())?;
    let host = Host {
        network,
        ..host.clone()
    };
    Ok((
        host,
        authenticator.clone().with_keys(tls, TokenSigner::of(keyring)),
    ))
}

#[cfg(test)]
mod tests {
    use super::super::identity::Stage;
    use super::*;

    const KEYRING: &str = "/data/keyring";

    fn config(keys: Keys, servers: &[&str]) -> Config {
        Config {
            keys,
            servers: servers.iter().copied().map(str::to_owned).collect(),
            ..Config::new("/data", "127.0.0.1:7600".parse().unwrap())
        }
    }

    fn load_now(disk: &Arc<dyn Disk>, config: &Config) -> Result<Option<Keyring>, String> {
        let host = Host {
            disk: Arc::clone(disk),
            ..Host::system()
        };
        super::load_now(&host, config, "a:1")
    }

    fn disk() -> Arc<dyn Disk> {
        let (host, _) = bosun_host_testing::host(1, bosun_host::WallTime::UNIX_EPOCH);
        host.disk.create_directory(Path::new("/data")).unwrap();
        host.disk
    }

    fn write_identity(disk: &dyn Disk, config: &Config, server_id: u64) {
        let identity = ServerIdentity {
            cluster_id: "c".to_owned(),
            server_id,
            name: "a".to_owned(),
            stage: Stage::Member,
            backup_time: String::new(),
            left_cluster: None,
        };
        identity.write(disk, &config.data_directory).unwrap();
    }

    #[test]
    fn a_server_alone_makes_its_keyring_once() {
        let disk = disk();
        assert!(load_now(&disk, &config(Keys::None, &[])).unwrap().is_none());
        let others = config(Keys::DataDirectory, &["b:1"]);
        assert!(load_now(&disk, &others).unwrap().is_none());
        let alone = config(Keys::DataDirectory, &["a:1"]);
        let digest = |config| load_now(&disk, config).unwrap().unwrap().authority.digest();
        assert!(!Keyring::is_in_use(&*disk, Path::new(KEYRING)).unwrap());
        let made = digest(&alone);
        assert!(Keyring::is_in_use(&*disk, Path::new(KEYRING)).unwrap());
        assert_eq!(digest(&alone), made);
        assert_eq!(digest(&others), made);
    }

    #[test]
    fn a_lost_keyring_is_not_replaced_silently() {
        let disk = disk();
        let alone = config(Keys::DataDirectory, &[]);
        load_now(&disk, &alone).unwrap();
        disk.remove(Path::new(KEYRING)).unwrap();
        let refused = load_now(&disk, &alone).unwrap_err();
        assert!(refused.contains("move /data away"), "{refused}");
        let new = Keyring::generate().unwrap();
        new.write(&*disk, Path::new(KEYRING)).unwrap();
        assert!(load_now(&disk, &alone).unwrap().is_some());
    }

    #[test]
    fn a_server_that_has_joined_others_makes_no_keyring() {
        let alone = config(Keys::DataDirectory, &[]);
        for (server_id, makes_one) in [(FOUNDER, true), (FOUNDER + 1, false)] {
            let disk = disk();
            write_identity(&*disk, &alone, server_id);
            assert_eq!(
                load_now(&disk, &alone).unwrap().is_some(),
                makes_one,
                "{server_id}"
            );
        }
    }

    #[test]
    fn a_keyring_is_copied_and_not_replaced_once_it_is_used() {
        let disk = disk();
        let file = Path::new("/data/given");
        let config = config(Keys::File(file.to_owned()), &["a:1", "b:1"]);
        let missing = load_now(&disk, &config).unwrap_err();
        assert!(missing.contains("keys new"), "{missing}");
        Keyring::generate().unwrap().write(&*disk, file).unwrap();
        load_now(&disk, &config).unwrap();
        let given = Keyring::generate().unwrap();
        given.write(&*disk, file).unwrap();
        let is_loaded = || {
            let loaded = load_now(&disk, &config).unwrap().unwrap();
            assert_eq!(loaded.authority.digest(), given.authority.digest());
        };
        is_loaded();
        write_identity(&*disk, &config, FOUNDER);
        is_loaded();
        disk.remove(file).unwrap();
        is_loaded();
        Keyring::generate().unwrap().write(&*disk, file).unwrap();
        let refused = load_now(&disk, &config).unwrap_err();
        assert!(refused.contains(KEYRING), "{refused}");
    }
}
