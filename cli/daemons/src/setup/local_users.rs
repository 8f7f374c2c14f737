//! The option `--local-users` of the commands that start a server.

use bosun_control_plane::LocalUsers;
use clap::{Args as ClapArgs, ValueEnum};

/// `--local-users`.
#[derive(Clone, Copy, Debug, ClapArgs)]
pub(crate) struct LocalUsersOption {
    /// Who may use the cluster on this machine: its owner, that is the user who starts this and root, or all users
    #[arg(long, value_name = "USERS", default_value = "owner")]
    local_users: Users,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Users {
    Owner,
    All,
}

impl LocalUsersOption {
    /// What was chosen, as a server's configuration says it.
    pub(crate) fn chosen(self) -> LocalUsers {
        match self.local_users {
            Users::Owner => LocalUsers::Owner,
            Users::All => LocalUsers::All,
        }
    }
}
