//! One module per verb: its arguments and what it does.

pub mod agent;
pub mod backup;
pub mod chaos;
mod chaos_images;
pub mod cluster;
mod daily_backups;
pub mod network;
pub mod run;
pub mod server;
pub mod supervisor;
pub mod up;
mod up_processes;
