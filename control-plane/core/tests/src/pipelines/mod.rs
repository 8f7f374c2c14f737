//! Tests of pipelines.

mod model;
mod model_tests;
pub(crate) mod pipelines_tests;
