//! Owns invitations for a cluster that has no server yet. They are in the keyring with which its servers will start.

use crate::command_context::CommandContext;
use anyhow::{Result, bail};
use bosun_core::stamp::Stamp;
use bosun_host::{Disk, DiskLock};
use bosun_identity::{EarlyInvitation, InvitationText, Keyring, Secret};
use bosun_proto::Object;
use bosun_proto::access_v1::Invitation;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// With what the names of invitations for nodes begin.
pub(crate) const NODE_PREFIX: &str = "node-";
/// How many invitations a keyring can have. The cluster stores all of them in one transaction.
const INVITATIONS_MAX: usize = 100;
/// How long other commands may take to add their invitations.
const OTHERS_MAX: Duration = Duration::from_secs(10);
/// The pause between two attempts to lock the keyring.
const LOCK_PAUSE: Duration = Duration::from_millis(20);

/// Adds an invitation to the keyring in `file`, for nodes that will reach the servers at `addresses`.
pub(crate) async fn add(
    context: &CommandContext,
    file: &Path,
    addresses: Vec<String>,
    expiration_seconds: i64,
    single_use: bool,
) -> Result<InvitationText> {
    let disk = &*context.host.disk;
    let _lock = KeyringLock::acquire(disk, file).await?;
    let Some(mut keyring) = Keyring::read(disk, file)? else {
        bail!(
            "{}: there is no such file; `bosun keys new FILE` makes it",
            file.display()
        );
    };
    // The invitation would let nobody in. And if root writes the file, the server's user cannot read it any more.
    if Keyring::is_in_use(disk, file)? {
        bail!(
            "{} belongs to a server that has started already: leave out --keys, and `bosun invite node` asks that server for an \
             invitation",
            file.display()
        );
    }
    if keyring.invitations.len() >= INVITATIONS_MAX {
        bail!(
            "{} has {INVITATIONS_MAX} invitations already; make one without --once, which lets in any number of nodes",
            file.display()
        );
    }
    let secret = Secret::generate(&*context.host.entropy);
    let id = new_name(context, &keyring);
    keyring.invitations.push(EarlyInvitation {
        id: id.clone(),
        secret_hash: secret.hash(),
        expiration_seconds,
        single_use,
    });
    keyring.write(disk, file)?;
    Ok(InvitationText {
        id,
        secret,
        authority: keyring.authority.digest(),
        addresses,
    })
}

/// Keeps other commands from changing a keyring: the last one to write it would remove the invitations of the others.
struct KeyringLock<'a> {
    disk: &'a dyn Disk,
    /// A file beside the keyring, which is removed with the lock.
    path: PathBuf,
    _lock: Box<dyn DiskLock>,
}

impl<'a> KeyringLock<'a> {
    /// Waits for other commands. `None` if the keyring cannot be locked: some network file systems have no locks.
    async fn acquire(disk: &'a dyn Disk, keyring: &Path) -> Result<Option<Self>> {
        let mut path = keyring.as_os_str().to_owned();
        path.push(".lock");
        let path = PathBuf::from(path);
        let begun = Instant::now();
        loop {
            match disk.lock(&path) {
                Ok(lock) => {
                    return Ok(Some(Self {
                        disk,
                        path,
                        _lock: lock,
                    }));
                }
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Ok(None),
                Err(_) if begun.elapsed() < OTHERS_MAX => sleep(LOCK_PAUSE).await,
                Err(_) => bail!(
                    "{}: another command is changing this keyring; try again when it has ended",
                    keyring.display()
                ),
            }
        }
    }
}

impl Drop for KeyringLock<'_> {
    fn drop(&mut self) {
        // If it stays, it does no harm.
        drop(self.disk.remove(&self.path));
    }
}

/// A name like those that servers choose. No other invitation in the keyring has it.
fn new_name(context: &CommandContext, keyring: &Keyring) -> String {
    let mut entropy = || context.host.entropy.next_u64();
    let mut stamp = Stamp {
        now: context.now(),
        entropy: &mut entropy,
    };
    loop {
        let mut invitation = Object::from(Invitation::default());
        NODE_PREFIX.clone_into(&mut invitation.metadata_mut().generate_name);
        stamp.complete(&mut invitation);
        let name = &invitation.metadata().name;
        if keyring.invitations.iter().all(|known| known.id != *name) {
            return name.clone();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_context::testing;
    use tokio::task::JoinSet;

    /// Of several commands at once, only the last one kept its invitation.
    #[tokio::test(flavor = "multi_thread")]
    async fn invitations_that_are_made_at_the_same_time_are_all_kept() {
        const COMMANDS: usize = 8;
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("keys");
        let context = testing::context(directory.path());
        let disk = &*context.host.disk;
        Keyring::generate().unwrap().write(disk, &file).unwrap();
        let mut commands = JoinSet::new();
        for _ in 0..COMMANDS {
            let (context, file) = (context.clone(), file.clone());
            commands.spawn(async move { add(&context, &file, Vec::new(), 60, false).await });
        }
        for added in commands.join_all().await {
            added.unwrap();
        }
        let keyring = Keyring::read(disk, &file).unwrap().unwrap();
        assert_eq!(keyring.invitations.len(), COMMANDS);
        assert_eq!(disk.list(directory.path()).unwrap(), ["keys"]);
    }
}
