//! The image of sandbox containers. It is built here, from `node-agent/linux/programs/pause.c`, so that the first pod needs no
//! registry.

use bosun_linux::programs;
use http_body_util::BodyExt;
use serde_json::Value;
use tokio::time::timeout;

use super::client::{ANSWER_MAX, DockerClient, DockerResponse, url_encoded};
use crate::error::EngineError;

/// Its name.
pub(super) const IMAGE: &str = "bosun-pause:1";

/// Loads the image into Docker.
pub(super) async fn load(client: &DockerClient) -> Result<(), EngineError> {
    let (repository, tag) = IMAGE.split_once(':').unwrap_or((IMAGE, "latest"));
    let change = url_encoded(r#"ENTRYPOINT ["/pause"]"#);
    let path = format!("/images/create?fromSrc=-&repo={repository}&tag={tag}&changes={change}");
    let answer = client.upload(&path, archive(programs::PAUSE)).await?;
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
    let mut header = tar::Header::new_ustar();
    header.set_entry_type(tar::EntryType::Regular);
    header.set_mode(0o755);
    header.set_uid(0);
    header.set_gid(0);
    header.set_size(content.len() as u64);
    let mut archive = tar::Builder::new(Vec::new());
    let appended = archive.append_data(&mut header, "pause", content);
    appended
        .and_then(|()| archive.into_inner())
        .expect("the name is valid, and a Vec takes everything")
}

#[cfg(test)]
mod tests {
    #![expect(clippy::disallowed_methods, reason = "runs the real program")]

    use std::os::unix::process::ExitStatusExt;
    use std::process::Command;
    use std::time::{Duration, Instant};

    use super::*;

    /// The state of a process when it no longer runs: S if it sleeps, Z if it has exited. R if it still runs after 10 s.
    fn settled_state(pid: u32) -> String {
        let deadline = Instant::now() + Duration::from_secs(10);
        loop {
            let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
            let state = stat.split(' ').nth(2).unwrap();
            if !["R", "D"].contains(&state) || Instant::now() > deadline {
                return state.to_owned();
            }
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    #[test]
    fn the_archive_has_a_program_that_sleeps_until_it_is_killed() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("image.tar"), archive(programs::PAUSE)).unwrap();
        let mut tar = Command::new("tar");
        tar.args(["-xf", "image.tar"]).current_dir(&directory);
        assert!(tar.status().unwrap().success());
        let path = directory.path().join("pause");
        assert_eq!(std::fs::read(&path).unwrap(), programs::PAUSE);

        let mut child = Command::new(&path).spawn().unwrap();
        let state = settled_state(child.id());
        child.kill().unwrap();
        let signal = child.wait().unwrap().signal();
        assert_eq!((state.as_str(), signal), ("S", Some(9)));
    }
}
