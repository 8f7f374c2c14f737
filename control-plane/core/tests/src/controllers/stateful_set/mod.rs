//! Tests of the StatefulSet controller.

mod claims_tests;
