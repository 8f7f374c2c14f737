//! The messages whose JSON form is not an object of their fields: [`Time`], [`MicroTime`], [`Quantity`], [`IntOrString`],
//! [`FieldsV1`], [`RawExtension`] and [`JsonSchemaProps`]. Their binary form is an ordinary message; what they mean and how JSON
//! shows them is written here by hand.

mod fields;
mod int_or_string;
mod json_schema;
mod quantity;
mod raw_extension;
mod time;

pub use crate::intstr::IntOrString;
pub use crate::k8s::apiextensions::v1::JsonSchemaProps;
pub use crate::meta_v1::{FieldsV1, MicroTime, Time};
pub use crate::resource::Quantity;
pub use crate::runtime::RawExtension;
pub(crate) use json_schema::read_binary_schemas;
pub use quantity::{Amount, QuantityError};
pub use time::TimeError;
