//! Runs a command as a Job, and prints each line once, also if servers die.
//!
//! Usage: run-job CREDENTIALS KEY PROGRAM [ARGUMENT...]

use bosun_client::proto::api::job_result::Outcome;
use bosun_client::{Client, JobEvent, command};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let [_, credentials, key, program @ ..] = arguments.as_slice() else {
        return Err("usage: run-job CREDENTIALS KEY PROGRAM [ARGUMENT...]".into());
    };
    // `Client::connect().await` would find a local cluster or a login instead.
    let client = Client::from_credentials(credentials)?;
    let mut job = client.run_job(command(key, program));
    while let Some(event) = job.next().await? {
        match event {
            JobEvent::Output(output) => print!("{}", output.text),
            JobEvent::Gap(gap) => eprintln!("{}", gap.message),
            JobEvent::Result(result) if result.outcome() != Outcome::Complete => {
                return Err(result.message.into());
            }
            _ => {}
        }
    }
    Ok(())
}
