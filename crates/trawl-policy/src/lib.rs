//! Filter templates of CapturePolicies: closed placeholders, typed values, specimens.
//!
//! A template is parsed once into a [`Template`]; the values of an event are parsed into [`Values`];
//! rendering combines the two into a filter. A value is one token of the filter language, always of the same kind, so
//! no value can make a capture wider than its template.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod context;
mod placeholder;
mod specimen;
mod template;
mod values;

pub use placeholder::Placeholder;
pub use specimen::{Checked, Event, Family, SpecimenError, check, describe};
pub use template::{RenderError, Template, TemplateError};
pub use trawl_events::values::{Address, Port, Protocol, Severity, ValueError};
pub use values::{AddressForm, Values};
