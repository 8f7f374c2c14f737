//! Functions for all times anywhere within a message. The implementations for messages are generated.
//!
//! Go writes a Time or MicroTime that was never set as an empty message. Here absent is `None`, so messages that come from Go clients in
//! the binary form pass through [`Times::drop_zero_times`] on entry.
//!
//! The binary form can hold finer times than Kubernetes JSON. What is stored has the precision of JSON ([`Times::cut_times`]), so that a client
//! that sends back what it was shown changes nothing. Kubernetes stores no more than that, either.

use std::collections::BTreeMap;

use crate::{MicroTime, Time};

/// A value that may hold Times.
pub trait Times {
    /// Turns every zero Time below into an absent one.
    fn drop_zero_times(&mut self);

    /// Whether a Time below is more precise than JSON shows it.
    fn has_finer_times(&self) -> bool;

    /// Cuts every Time below to the precision of JSON.
    fn cut_times(&mut self);
}

impl<T: Times> Times for Option<T> {
    fn drop_zero_times(&mut self) {
        if let Some(value) = self {
            value.drop_zero_times();
        }
    }

    fn has_finer_times(&self) -> bool {
        self.as_ref().is_some_and(T::has_finer_times)
    }

    fn cut_times(&mut self) {
        if let Some(value) = self {
            value.cut_times();
        }
    }
}

impl<T: Times> Times for Vec<T> {
    fn drop_zero_times(&mut self) {
        self.iter_mut().for_each(T::drop_zero_times);
    }

    fn has_finer_times(&self) -> bool {
        self.iter().any(T::has_finer_times)
    }

    fn cut_times(&mut self) {
        self.iter_mut().for_each(T::cut_times);
    }
}

impl<T: Times> Times for BTreeMap<String, T> {
    fn drop_zero_times(&mut self) {
        self.values_mut().for_each(T::drop_zero_times);
    }

    fn has_finer_times(&self) -> bool {
        self.values().any(T::has_finer_times)
    }

    fn cut_times(&mut self) {
        self.values_mut().for_each(T::cut_times);
    }
}

/// A point in time that JSON shows with less precision.
pub(crate) trait Shown: Copy + Default + PartialEq {
    fn shown(self) -> Self;
}

impl Shown for Time {
    fn shown(self) -> Self {
        self.whole_seconds()
    }
}

impl Shown for MicroTime {
    fn shown(self) -> Self {
        self.whole_microseconds()
    }
}

pub(crate) fn drop_zero_time<T: Shown>(time: &mut Option<T>) {
    if *time == Some(T::default()) {
        *time = None;
    }
}

pub(crate) fn is_finer<T: Shown>(time: Option<T>) -> bool {
    time.is_some_and(|time| time.shown() != time)
}

pub(crate) fn cut<T: Shown>(time: &mut Option<T>) {
    *time = time.map(T::shown);
}
