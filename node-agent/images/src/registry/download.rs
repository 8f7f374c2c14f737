//! Downloads one layer, checks its size, and resumes if the connection breaks. The process that unpacks checks the digest.

use bytes::Bytes;
use reqwest::{Response, StatusCode};

use super::http;
use super::repository::Repository;
use crate::digest::Digest;
use crate::failure::Failure;

/// How often a download is resumed. Each connection must bring new bytes.
const RESUMES_MAX: u32 = 10;

/// A download in progress.
pub(crate) struct Download<'a> {
    repository: Repository<'a>,
    resource: String,
    size: u64,
    response: Response,
    /// Where the next byte of the response is in the layer. It is behind `delivered` if the server ignores ranges.
    position: u64,
    delivered: u64,
    /// What was delivered when the response began.
    resumed_at: u64,
    resumes: u32,
}

impl<'a> Download<'a> {
    pub(crate) async fn start(
        mut repository: Repository<'a>,
        digest: Digest,
        size: u64,
    ) -> Result<Self, Failure> {
        let resource = format!("blobs/{digest}");
        let response = repository.get(&resource, 0).await?;
        if response.content_length().is_some_and(|length| length != size) {
            return Err(wrong_size(size));
        }
        Ok(Self {
            repository,
            resource,
            size,
            response,
            position: 0,
            delivered: 0,
            resumed_at: 0,
            resumes: 0,
        })
    }

    /// `None` at the end, and after it.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, Failure> {
        loop {
            match http::chunk(&mut self.response).await {
                Ok(Some(chunk)) => {
                    let repeated = usize::try_from(self.delivered - self.position).unwrap_or(usize::MAX);
                    self.position += chunk.len() as u64;
                    if self.position > self.size {
                        return Err(wrong_size(self.size));
                    }
                    if repeated < chunk.len() {
                        self.delivered = self.position;
                        return Ok(Some(chunk.slice(repeated..)));
                    }
                }
                _ if self.delivered == self.size => return Ok(None),
                Ok(None) => return Err(wrong_size(self.size)),
                Err(failure) if self.delivered == self.resumed_at || self.resumes == RESUMES_MAX => {
                    return Err(failure);
                }
                Err(_) => self.resume().await?,
            }
        }
    }

    async fn resume(&mut self) -> Result<(), Failure> {
        self.resumes += 1;
        self.resumed_at = self.delivered;
        self.response = self.repository.get(&self.resource, self.delivered).await?;
        self.position = if self.response.status() == StatusCode::PARTIAL_CONTENT {
            self.delivered
        } else {
            0
        };
        Ok(())
    }
}

fn wrong_size(size: u64) -> Failure {
    Failure::other(format!(
        "wrong size: the registry does not send the {size} bytes that the manifest names"
    ))
}
