//! A client for the pull side of the OCI distribution protocol. It stores nothing.

mod challenge;
mod docker_config;
mod download;
mod endpoints;
pub(crate) mod http;
mod repository;
#[cfg(test)]
mod repository_tests;

pub(crate) use docker_config::docker_login;
pub(crate) use download::Download;
pub(crate) use endpoints::Endpoint;
pub use endpoints::{Mirror, Registries};
pub(crate) use http::Clients;
pub(crate) use repository::Repository;
