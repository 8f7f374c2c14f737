//! Encodes and decodes the large messages for other crates. `codec` does so for gRPC.
//!
//! The methods of prost and serde are generic. In a release build, each crate that calls one compiles its own copy for the message
//! and for all messages within. The methods here are not generic, so only this crate compiles that code.

use bytes::Bytes;
use prost::{DecodeError, Message};
use serde_json::Value;

use crate::core_v1::{PodSpec, PodTemplateSpec};
use crate::{api, log};

impl api::Object {
    /// The protobuf encoding.
    pub fn to_bytes(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    /// Decodes protobuf. Fails if the bytes are malformed.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        Self::decode(bytes)
    }
}

impl log::Entry {
    /// The protobuf encoding.
    pub fn to_bytes(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    /// Decodes protobuf. Binary fields share the memory of `bytes`. Fails if the bytes are malformed.
    pub fn from_bytes(bytes: Bytes) -> Result<Self, DecodeError> {
        Self::decode(bytes)
    }
}

impl api::run_job_request::Work {
    /// The protobuf encoding, as a field of the request.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.encode(&mut bytes);
        bytes
    }
}

impl PodTemplateSpec {
    /// The protobuf encoding.
    pub fn to_bytes(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    /// Kubernetes JSON.
    pub fn to_json(&self) -> Value {
        serde_json::to_value(self).expect("messages have string keys and no failing parts")
    }
}

impl PodSpec {
    /// Kubernetes JSON.
    pub fn to_json(&self) -> Value {
        serde_json::to_value(self).expect("messages have string keys and no failing parts")
    }
}
