//! Lists the requests and responses of all gRPC services for `proto/src/codec.rs`.

use std::collections::BTreeSet;
use std::fmt::{self, Write};

use protox::prost_reflect::DescriptorPool;

use super::HEADER;
use super::json::rust_type;

/// The code that implements `GrpcMessage` for each request and response.
pub(crate) fn generate(pool: &DescriptorPool) -> Result<String, fmt::Error> {
    let mut messages = BTreeSet::new();
    for service in pool.services() {
        for method in service.methods() {
            messages.insert(rust_type(&method.input()));
            messages.insert(rust_type(&method.output()));
        }
    }
    let mut code = HEADER.to_owned();
    for message in messages {
        writeln!(code, "implement_grpc_message!({message});")?;
    }
    Ok(code)
}
