//! Each container has as many devices as it requests, and at no instant do two containers have the same device.

use crate::evidence::{Evidence, Notes};
use crate::world::Life;

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    let mut earlier: Vec<(&String, &Life)> = Vec::new();
    for life in &notes.lives {
        if life.devices.len() != life.devices_requested {
            return Err(format!("a container has the wrong number of devices: {life:#?}"));
        }
        for device in &life.devices {
            let has_it = |(used, user): &&(&String, &Life)| {
                *used == device && user.node == life.node && user.overlaps(life)
            };
            if let Some((_, user)) = earlier.iter().find(has_it) {
                return Err(format!("device {device} is used by {user:#?} and {life:#?}"));
            }
            earlier.push((device, life));
        }
    }
    Ok(())
}
