//! Lets the compiler see quickly that a value may be shared between threads.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

/// A value that is shared between threads. Cheap to clone.
///
/// Works like `Arc<T>`, but compiles faster. For each gRPC method, the compiler checks that the future is `Send`. With
/// an `Arc<T>`, it checks every type inside the state each time. It does not look behind a trait object.
/// One field that leads from a service to a `Snapshot` without this type doubles the time that this crate takes to compile.
pub struct SharedValue<T>(Arc<dyn Holds<T>>);

trait Holds<T>: Send + Sync {
    fn value(&self) -> &T;
}

struct Held<T>(T);

impl<T: Send + Sync> Holds<T> for Held<T> {
    fn value(&self) -> &T {
        &self.0
    }
}

impl<T: Send + Sync + 'static> SharedValue<T> {
    /// Shares the value.
    pub fn new(value: T) -> Self {
        Self(Arc::new(Held(value)))
    }
}

impl<T> Clone for SharedValue<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> Deref for SharedValue<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.value()
    }
}

impl<T: fmt::Debug> fmt::Debug for SharedValue<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.value().fmt(formatter)
    }
}
