//! The commands that contain the daemons or, in a build without the feature `daemons`, their replacements.

#[cfg(feature = "daemons")]
pub(crate) use bosun_daemons::{is_complete, verbs::*};
#[cfg(not(feature = "daemons"))]
pub(crate) use {
    crate::client_only as agent, crate::client_only as backup, crate::client_only as chaos,
    crate::client_only as cluster, crate::client_only as server, crate::client_only as supervisor,
    crate::client_only as up, crate::client_only::is_complete, crate::client_only::only_commands as run,
    bosun_commands::verbs::network,
};
