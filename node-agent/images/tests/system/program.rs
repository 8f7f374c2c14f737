//! A store in a process of its own, for the system tests. Also the program that unpacks for them.
//!
//! `DIRECTORY MIRROR NAME` gets an image and prints the path of its top layer. `DIRECTORY none` collects. `DIRECTORY` alone removes it.
#![expect(clippy::print_stdout, reason = "the tests read the output")]

use std::error::Error;
use std::process::ExitCode;
use std::time::Duration;

use bosun_host::Host;
use bosun_images::{ImageError, Progress, Registries, Request, Settings, Store, UNPACK_COMMAND, unpack_main};

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    if arguments[0] == UNPACK_COMMAND {
        return Ok(unpack_main());
    }
    if let [directory] = arguments.as_slice() {
        let removed = Host::system().disk.remove_directory(directory.as_ref());
        removed.or_else(|error| bosun_images::retry_removal(directory.as_ref(), error))?;
        return Ok(ExitCode::SUCCESS);
    }
    let settings = Settings {
        directory: arguments[0].clone().into(),
        registries: Registries {
            mirrors: vec![arguments[1].parse()?],
            docker_config: Some("config.json".into()),
            ..Registries::default()
        },
        local_docker: None,
        program: "/proc/self/exe".into(),
    };
    let (store, runtime) = (
        Store::new(Host::system(), settings),
        tokio::runtime::Runtime::new()?,
    );
    match arguments.get(2).cloned() {
        Some(name) => match runtime.block_on(store.get(
            Request {
                name,
                ..Request::default()
            },
            &Progress::default(),
        )) {
            Ok(image) => println!("{}", image.layers_directory.join(&image.layers[0]).display()),
            Err(error @ ImageError::Pull { is_absent: true, .. }) => println!("absent: {error}"),
            Err(error) => println!("failed: {error}"),
        },
        None => runtime.block_on(store.collect(Duration::ZERO)),
    }
    Ok(ExitCode::SUCCESS)
}
