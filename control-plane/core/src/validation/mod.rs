//! What the checks of kinds share with CEL: the forms of names and other strings, and the collection of errors with their paths.

pub(crate) mod check;
pub(crate) mod formats;
pub(crate) mod names;
