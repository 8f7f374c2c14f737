//! Devices in containers.

use bosun_runtime::{ContainerDevice, DeviceFile};

use super::{Rig, logs};

pub async fn a_container_can_read_its_device(rig: &mut Rig) {
    // A host process uses the node's file.
    let path = if rig.has_images() {
        "/dev/pretended"
    } else {
        "/dev/zero"
    };
    let mut spec = rig.shell("device", &format!("head -c 3 {path} | wc -c"));
    spec.devices = vec![ContainerDevice {
        files: vec![DeviceFile {
            path: path.to_owned(),
            ..DeviceFile::at("/dev/zero")
        }],
        ..ContainerDevice::default()
    }];
    assert_eq!(rig.run(&spec).await.exit_code, 0);
    assert_eq!(rig.output(logs("device")).await, "3\n");
}
