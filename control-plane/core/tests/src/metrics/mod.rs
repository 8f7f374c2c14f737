//! Tests of the metrics of objects.

mod metrics_tests;
