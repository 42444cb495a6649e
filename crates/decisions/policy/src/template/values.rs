//! The values of an event that templates can name.

use trawl_events::values::{Address, Protocol, Severity};

use crate::Placeholder;

/// Values of an event. Absent: the event has none, or an invalid one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Values {
    /// Address of the sender.
    pub source_ip: Option<Address>,
    /// Port of the sender.
    pub source_port: Option<u16>,
    /// Address of the receiver.
    pub destination_ip: Option<Address>,
    /// Port of the receiver.
    pub destination_port: Option<u16>,
    /// Transport protocol.
    pub protocol: Option<Protocol>,
    /// Id of the signature.
    pub rule_id: Option<u32>,
    /// Severity of the alert.
    pub severity: Option<Severity>,
}

impl Values {
    /// The token that replaces a placeholder, or the test of a protocol. Free text has none.
    #[must_use]
    pub fn word(&self, placeholder: Placeholder) -> Option<String> {
        match placeholder {
            Placeholder::SourceIp => self.source_ip.map(|a| a.to_string()),
            Placeholder::DestinationIp => self.destination_ip.map(|a| a.to_string()),
            Placeholder::SourcePort => self.source_port.map(|p| p.to_string()),
            Placeholder::DestinationPort => self.destination_port.map(|p| p.to_string()),
            Placeholder::Protocol => self.protocol.map(|p| p.to_string()),
            Placeholder::RuleId => self.rule_id.map(|id| id.to_string()),
            Placeholder::Severity => self.severity.map(|s| s.get().to_string()),
            Placeholder::Category
            | Placeholder::DropReason
            | Placeholder::SourceNamespace
            | Placeholder::DestinationNamespace => None,
        }
    }
}

/// How a filter names the addresses of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressForm {
    /// As the event has them.
    Plain,
    /// An IPv4 address as IPv6 packets carry it, `::ffff:a.b.c.d`.
    Mapped,
    /// An IPv4 address in either of those forms.
    PlainOrMapped,
    /// The test `host` of this address becomes a test of its port. That alone selects more than the template does.
    ByPort(Address),
}

impl AddressForm {
    /// Appends the value of `placeholder` to the `filter` before it. `None` when the event has no such value.
    pub(crate) fn append(self, filter: &mut String, placeholder: Placeholder, values: &Values) -> Option<()> {
        let plain = values.word(placeholder)?;
        let (address, port) = match placeholder {
            Placeholder::SourceIp => (values.source_ip, values.source_port),
            Placeholder::DestinationIp => (values.destination_ip, values.destination_port),
            _ => (None, None),
        };
        let word = match (self, address.and_then(Address::mapped)) {
            (Self::Mapped, Some(mapped)) => mapped,
            (Self::PlainOrMapped, Some(mapped)) => format!("({plain} or {mapped})"),
            (Self::ByPort(unknown), _) if address == Some(unknown) => {
                filter.truncate(filter.trim_end().strip_suffix("host")?.len());
                format!("port {}", port?)
            }
            _ => plain,
        };
        filter.push_str(&word);
        Some(())
    }
}
