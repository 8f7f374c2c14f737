//! Which devices the processes of a control group may open. Root in a container may create any device file, also for the node's
//! disk, so the files in its /dev are no limit.

use std::io;
use std::os::fd::AsFd;
use std::path::Path;

use bosun_linux::{BpfInstruction, attach_device_program};
use rustix::fs::{FileType, Mode, OFlags, major, minor, open, stat};

use crate::device_files::STANDARD;
use crate::mount_points::write_file;
use crate::plan::Device;

/// Source of these numbers: linux/bpf.h.
const BLOCK: u32 = 1;
const CHARACTER: u32 = 2;
const ACCESSES: [(char, u32); 3] = [('m', 1), ('r', 2), ('w', 4)];
const LOAD_WORD: u8 = 0x61;
const AND: u8 = 0x57;
const SET: u8 = 0xb7;
const JUMP_UNLESS_EQUAL: u8 = 0x55;
const EXIT: u8 = 0x95;

/// Devices that are allowed. An absent number stands for all.
struct Rule {
    kind: u32,
    major: Option<u32>,
    minor: Option<u32>,
    permissions: String,
}

/// Allows a group of the controller `devices` only the standard devices and these.
pub fn apply_version_1(group: &Path, devices: &[Device]) -> io::Result<()> {
    write_file(group.join("devices.deny"), "a")?;
    let number = |number: Option<u32>| number.map_or("*".to_owned(), |number| number.to_string());
    for rule in rules(devices)? {
        let kind = if rule.kind == BLOCK { 'b' } else { 'c' };
        let line = format!(
            "{kind} {}:{} {}",
            number(rule.major),
            number(rule.minor),
            rule.permissions
        );
        write_file(group.join("devices.allow"), &line)?;
    }
    Ok(())
}

/// Allows a group of cgroup v2 only the standard devices and these.
pub fn apply_version_2(group: &Path, devices: &[Device]) -> io::Result<()> {
    let mut program: Vec<BpfInstruction> = rules(devices)?.iter().flat_map(allow).collect();
    program.extend(answer(0));
    let group = open(
        group,
        OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC,
        Mode::empty(),
    )?;
    attach_device_program(group.as_fd(), &program)
}

fn rules(devices: &[Device]) -> io::Result<Vec<Rule>> {
    let rule = |kind, major, minor, permissions: &str| Rule {
        kind,
        major,
        minor,
        permissions: permissions.to_owned(),
    };
    let mut rules = vec![
        rule(BLOCK, None, None, "m"),
        rule(CHARACTER, None, None, "m"),
        // /dev/ptmx and /dev/pts.
        rule(CHARACTER, Some(5), Some(2), "rw"),
        rule(CHARACTER, Some(136), None, "rw"),
    ];
    for device in STANDARD.map(Device::at).iter().chain(devices) {
        let path = &device.host_path;
        let file = stat(path).map_err(|error| io::Error::other(format!("{path}: {error}")))?;
        let kind = if FileType::from_raw_mode(file.st_mode).is_block_device() {
            BLOCK
        } else {
            CHARACTER
        };
        rules.push(rule(
            kind,
            Some(major(file.st_rdev)),
            Some(minor(file.st_rdev)),
            &device.permissions,
        ));
    }
    Ok(rules)
}

/// Instructions that answer yes if the rule fits, and else go on behind themselves. Register 1 points to the request, which has three
/// words: the accesses in the upper half and the kind in the lower, the major number, and the minor number.
fn allow(rule: &Rule) -> Vec<BpfInstruction> {
    let granted = ACCESSES
        .iter()
        .filter(|(letter, _)| rule.permissions.contains(*letter));
    let granted: u32 = granted.map(|(_, bit)| bit << 16).sum();
    let conditions = [
        (0, !granted, Some(rule.kind)),
        (4, u32::MAX, rule.major),
        (8, u32::MAX, rule.minor),
    ];
    let mut instructions = answer(1).to_vec();
    for (offset, mask, wanted) in conditions {
        let Some(wanted) = wanted else { continue };
        let rest = i16::try_from(instructions.len()).expect("a rule has eleven instructions at most");
        let test = [
            BpfInstruction::new(LOAD_WORD, 2, 1, offset, 0),
            BpfInstruction::new(AND, 2, 0, 0, mask),
            BpfInstruction::new(JUMP_UNLESS_EQUAL, 2, 0, rest, wanted),
        ];
        instructions.splice(..0, test);
    }
    instructions
}

fn answer(value: u32) -> [BpfInstruction; 2] {
    [
        BpfInstruction::new(SET, 0, 0, 0, value),
        BpfInstruction::new(EXIT, 0, 0, 0, 0),
    ]
}
