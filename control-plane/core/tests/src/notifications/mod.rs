//! Tests of notifications.

mod notifications_tests;
