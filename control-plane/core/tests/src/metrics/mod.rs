//! Tests of the metrics of objects.

mod kubelet_tests;
mod metrics_tests;
