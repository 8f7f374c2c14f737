//! One machine of a cluster, whatever it is made of: what can be done to it.

use anyhow::Result;

use crate::processes::Processes;

/// What the machines must be made of for a fault to be possible.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    /// Any machine will do.
    Nothing,
    /// Programs that can be hit one by one.
    Processes,
    /// Machines that can be taken off the network.
    Network,
    /// Links and disks of their own.
    Places,
    /// Wall clocks of their own.
    WallClocks,
    /// Programs that strace can attach to.
    Tracer,
}

/// A server's or a node's machine. The provided methods fit one that can only be hit as a whole, such as a container.
pub trait Machine: Send + Sync {
    /// The name of its server or node.
    fn name(&self) -> &str;

    /// Whether a fault is possible here.
    fn can(&self, needs: Needs) -> bool;

    /// Starts its program, if that does not run.
    fn start(&mut self) -> Result<()>;

    /// Everything on it is gone in one instant.
    fn power_off(&mut self) -> Result<()>;

    /// Everything on it stands still.
    fn freeze(&self);

    /// Resumes Bosun's own programs on it.
    fn thaw_bosun(&self);

    /// All its links are whole and fast again.
    fn heal(&self) -> Result<()>;

    /// Takes it off the network as a whole. The links of a machine of processes are cut one by one instead.
    fn unplug(&self) {}

    /// kill -9 for its program.
    fn kill(&mut self) -> Result<()> {
        self.power_off()
    }

    /// Its program stands still, until [`Machine::thaw_bosun`].
    fn pause_program(&self) {
        self.freeze();
    }

    /// Resumes what else stands still on it.
    fn thaw_containers(&self) {}

    /// The machine itself, if it is made of processes.
    fn processes(&self) -> Option<&Processes> {
        None
    }

    /// The process id of its program, if that runs outside of a container.
    fn pid(&mut self) -> Option<u32> {
        None
    }
}
