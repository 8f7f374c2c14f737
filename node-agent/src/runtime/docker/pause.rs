//! The image of sandbox containers. It is built here, from a program of a hundred bytes, so that the first pod
//! needs no registry.

use http_body_util::BodyExt;
use serde_json::Value;
use tokio::time::timeout;

use super::client::{ANSWER_MAX, DockerClient, DockerResponse, url_encoded};
use crate::linux::elf::program;
use crate::runtime::engine::EngineError;

/// Its name.
pub(super) const IMAGE: &str = "bosun-pause:1";

/// The program waits for signals for ever: pause(2) in a loop.
#[cfg(target_arch = "x86_64")]
const CODE: &[u8] = &[
    0xB8, 0x22, 0, 0, 0, // mov eax, 34 (pause)
    0x0F, 0x05, // syscall
    0xEB, 0xF7, // back to the beginning
];

/// The same by ppoll(2) without files and without end, since there is no pause(2).
#[cfg(target_arch = "aarch64")]
const CODE: &[u8] = &[
    0x00, 0x00, 0x80, 0xD2, // mov x0, 0
    0x01, 0x00, 0x80, 0xD2, // mov x1, 0
    0x02, 0x00, 0x80, 0xD2, // mov x2, 0
    0x03, 0x00, 0x80, 0xD2, // mov x3, 0
    0x28, 0x09, 0x80, 0xD2, // mov x8, 73 (ppoll)
    0x01, 0x00, 0x00, 0xD4, // svc 0
    0xFA, 0xFF, 0xFF, 0x17, // back to the beginning
];

/// Files in a tar archive begin at multiples of this.
const BLOCK: usize = 512;

/// Loads the image into Docker.
pub(super) async fn load(client: &DockerClient) -> Result<(), EngineError> {
    let (repository, tag) = IMAGE.split_once(':').unwrap_or((IMAGE, "latest"));
    let change = url_encoded(r#"ENTRYPOINT ["/pause"]"#);
    let path = format!("/images/create?fromSrc=-&repo={repository}&tag={tag}&changes={change}");
    let answer = client.upload(&path, archive(&program(CODE))).await?;
    let status = answer.status();
    let body = timeout(ANSWER_MAX, answer.into_body().collect()).await;
    let body =
        body.map_err(|_| EngineError::NoAnswer("Docker did not confirm the import of an image".to_owned()))?;
    let body = body.map_err(|error| EngineError::NoAnswer(error.to_string()))?;
    let body = serde_json::from_slice(&body.to_bytes()).unwrap_or(Value::Null);
    DockerResponse { status, body }.success().map(drop)
}

/// A tar archive with the file `pause`.
fn archive(content: &[u8]) -> Vec<u8> {
    let mut head = vec![0_u8; BLOCK];
    let mut put = |at: usize, text: &str| head[at..at + text.len()].copy_from_slice(text.as_bytes());
    put(0, "pause");
    put(100, "0000755\0");
    put(108, "0000000\0");
    put(116, "0000000\0");
    put(124, &format!("{:011o}\0", content.len()));
    put(136, "00000000000\0");
    put(156, "0");
    put(257, "ustar\x0000");
    // The checksum counts its own field as blanks.
    put(148, "        ");
    let sum: u32 = head.iter().map(|byte| u32::from(*byte)).sum();
    head[148..156].copy_from_slice(format!("{sum:06o}\0 ").as_bytes());
    head.extend_from_slice(content);
    // Padded to a full block, followed by two empty ones.
    head.resize(head.len().next_multiple_of(BLOCK) + 2 * BLOCK, 0);
    head
}

#[cfg(test)]
mod tests {
    #![expect(clippy::disallowed_methods, reason = "runs the real program")]

    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn the_program_waits_until_it_is_ended() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("pause");
        std::fs::write(&path, program(CODE)).unwrap();
        std::fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).unwrap();
        let mut child = std::process::Command::new(&path).spawn().unwrap();
        // The program sleeps only in its system call. One that ends instead becomes a zombie, with the state Z.
        let state = loop {
            let stat = std::fs::read_to_string(format!("/proc/{}/stat", child.id())).unwrap();
            match stat.split(' ').nth(2).unwrap() {
                "R" | "D" => std::thread::yield_now(),
                state => break state.to_owned(),
            }
        };
        assert_eq!(state, "S");
        child.kill().unwrap();
        let ended = std::os::unix::process::ExitStatusExt::signal(&child.wait().unwrap());
        assert_eq!(ended, Some(9));
        assert_eq!(archive(&program(CODE)).len() % BLOCK, 0);
    }
}
