//! Names of enum values as they stand in statuses, files, logs and metrics.

/// Implements `ALL`, `as_str` and `Display` for an enum without fields.
///
/// Use these names for everything that users or other programs read: `Debug` names change when a variant is renamed.
/// Variants are called on the wire as in Rust unless another name is given: `wire_names!(Color: Red = "red")`.
#[macro_export]
macro_rules! wire_names {
    ($name:ident: $($variant:ident)*) => {
        $crate::wire_names!($name: $($variant = stringify!($variant)),*);
    };
    ($name:ident: $($variant:ident = $wire:expr),*) => {
        impl $name {
            /// Every value.
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];

            /// The name on the wire.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $wire),* }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.as_str())
            }
        }
    };
}
