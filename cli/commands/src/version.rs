//! The version of this program.

/// The version of this program. Behind a + is the commit from which it was built, if that is known (build.rs).
pub const VERSION: &str = env!("BOSUN_VERSION");
