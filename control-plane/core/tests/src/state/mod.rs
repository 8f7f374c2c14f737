//! Tests of the indexes of the state.

mod protected_pods_tests;
