//! Tests of pipelines.

pub(crate) mod pipelines_tests;
