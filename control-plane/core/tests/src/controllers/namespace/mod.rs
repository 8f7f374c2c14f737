//! Tests of the namespace controller.

mod namespace_tests;
