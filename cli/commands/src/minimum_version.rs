//! Refuses servers before the minimum release. They would store a request that they do not understand, and then do something else.

use anyhow::{Result, ensure};
use bosun_client::Client;
use bosun_proto::minimum_version::{RELEASE_MIN, is_supported};

/// Fails if the server is too old. A command needs no such check if an old server refuses its request.
pub(crate) async fn require(client: &Client) -> Result<()> {
    let document = client.document("/version").await?;
    ensure!(
        document["gitVersion"].as_str().is_some_and(is_supported),
        "this program needs servers of {RELEASE_MIN} or newer; upgrade the servers, or use the program of their release"
    );
    Ok(())
}
