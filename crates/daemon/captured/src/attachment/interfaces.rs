//! The interfaces of one tap: usually one, and two or more behind a network TAP.

use std::fmt;

use trawl_control::validation::validate_attach;
use trawl_control::{Attach, ErrorCode, ErrorReply, InterfaceSpec, Source, TapIdentity};
use trawl_dataplane::InterfaceName;
use trawl_dataplane::sys::device;

/// Between the names, in messages, capture files and the history on disk.
pub(crate) const SEPARATOR: &str = "+";

/// At least one interface, each named once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Interfaces {
    /// The kind of all, and the name of the first.
    pub source: Source,
    names: Vec<InterfaceName>,
}

impl Interfaces {
    /// Validates a request.
    pub fn of_request(request: &Attach) -> Result<Self, ErrorReply> {
        validate_attach(request)?;
        let names = request.interfaces().enumerate().map(|(at, name)| {
            let field = if at == 0 {
                "source.interface"
            } else {
                "additionalInterfaces"
            };
            name.parse().map_err(|e| {
                ErrorReply::for_field(ErrorCode::InterfaceUnavailable, field, format!("{field} is {e}"))
            })
        });
        Ok(Self {
            source: request.source.clone(),
            names: names.collect::<Result<_, _>>()?,
        })
    }

    /// Those of a command line: mirror interfaces with `--exclusive`, else node interfaces.
    pub fn of_options(names: &[InterfaceName], is_exclusive: bool) -> anyhow::Result<Self> {
        let spec = InterfaceSpec {
            interface: names.first().map(ToString::to_string).unwrap_or_default(),
            promiscuous: true,
        };
        let source = if is_exclusive {
            Source::MirrorInterface(spec)
        } else {
            Source::NodeInterface(spec)
        };
        let interfaces = Self {
            source,
            names: names.to_vec(),
        };
        Self::of_request(&interfaces.request(command_tap()))
            .map_err(|refused| anyhow::anyhow!(refused.message).context(crate::WrongUsage("--interface")))
    }

    pub fn request(&self, tap: TapIdentity) -> Attach {
        Attach {
            additional_interfaces: self.names.iter().skip(1).map(ToString::to_string).collect(),
            ..Attach::new(tap, self.source.clone())
        }
    }

    pub fn names(&self) -> &[InterfaceName] {
        &self.names
    }

    /// The state of those that exist.
    pub fn links(&self) -> impl Iterator<Item = device::Link> {
        self.names.iter().filter_map(|name| device::link(name).ok()?)
    }

    /// The same as node interfaces.
    pub fn shared(&self) -> Self {
        Self {
            source: Source::NodeInterface(self.source.spec().clone()),
            names: self.names.clone(),
        }
    }

    pub fn first(&self) -> &InterfaceName {
        &self.names[0]
    }

    pub fn is_mirror(&self) -> bool {
        matches!(self.source, Source::MirrorInterface(_))
    }

    /// Bits per second of all links together. `None` when that of one is not known.
    pub fn speed(&self) -> Option<u64> {
        self.names.iter().map(device::speed).sum()
    }

    pub fn overlaps(&self, other: &Self) -> bool {
        self.names.iter().any(|name| other.names.contains(name))
    }

    /// An interface that both need and only one can have: a mirror interface gives its frames to no other reader.
    pub fn conflict_with(&self, other: &Self) -> Option<&InterfaceName> {
        let shared = self.names.iter().find(|name| other.names.contains(name));
        shared.filter(|_| self.is_mirror() || other.is_mirror())
    }
}

impl fmt::Display for Interfaces {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.names.iter().map(InterfaceName::as_str)).join(SEPARATOR))
    }
}

/// The interfaces of an attachment, as [`Interfaces`] are displayed.
pub(crate) fn label(status: &trawl_control::AttachmentStatus) -> String {
    Vec::from_iter(status.links().map(|(name, _)| name)).join(SEPARATOR)
}

/// The identity of an attachment that a command makes, and that belongs to no NetworkTap.
pub(crate) fn command_tap() -> TapIdentity {
    TapIdentity {
        namespace: String::new(),
        name: "trawl-captured".into(),
        uid: String::new(),
    }
}
