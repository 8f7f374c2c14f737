//! The volumes of pods on this node: directories of claims, files of ConfigMaps and Secrets, and NFS mounts.

pub(crate) mod directories;
pub(crate) mod files;
pub(crate) mod flushes;
mod label;
pub(crate) mod nfs_exports;
