//! Machines for system tests and benchmarks. Their LAN is 192.0.2.0/24, and leads nowhere else. The routes and rules of the real machine
//! stay as they are.
//!
//! A test starts a [hub](Machine::hub), and connects machines of the [`Kind`] that it needs. It can then run commands on a [`Machine`], cut
//! its power or its link, reboot it and wipe its disk. If the test fails, each machine prints its last log lines. A [`Lab`] is a
//! ready-made cluster of such machines.
#![expect(
    clippy::disallowed_methods,
    reason = "this crate is about real processes, files and sockets"
)]

mod host;
mod images;
mod lab;
mod load;
mod machine;
mod namespaces;
mod port;
mod script;
mod systemd;

pub use self::host::checkout;
pub use self::images::serve_images;
pub use self::lab::{Lab, MAKE_IMAGE, web_deployment, web_server};
pub use self::load::{get, under_load};
pub use self::machine::{Kind, Machine};
pub use self::script::{Script, eventually, patiently};
pub use self::systemd::serve_release;
