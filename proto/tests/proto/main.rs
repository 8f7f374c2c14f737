//! All tests of bosun-proto. Unit tests would compile the generated code a second time.

#![expect(clippy::unwrap_used, reason = "all code here is test code")]

mod absent_kinds;
mod backoff;
mod command;
mod custom;
mod field_selector;
mod fields;
mod images;
mod int_or_string;
mod json_schema;
mod key;
mod kind;
mod label_selector;
mod minimum_version;
mod node_loss;
mod object;
mod quantity;
mod raw_extension;
mod request_size;
mod schema;
mod spdy;
mod spdy_headers;
mod time;
mod times;
