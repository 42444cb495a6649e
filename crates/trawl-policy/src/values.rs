//! The values of an event that templates can name.

use trawl_events::values::{Address, Port, Protocol, Severity};

use crate::Placeholder;

/// Values of an event. Absent: the event has none, or an invalid one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Values {
    /// Address of the sender.
    pub source_ip: Option<Address>,
    /// Port of the sender.
    pub source_port: Option<Port>,
    /// Address of the receiver.
    pub destination_ip: Option<Address>,
    /// Port of the receiver.
    pub destination_port: Option<Port>,
    /// Transport protocol.
    pub protocol: Option<Protocol>,
    /// Id of the signature.
    pub rule_id: Option<u32>,
    /// Severity of the alert.
    pub severity: Option<Severity>,
}

impl Values {
    /// The token that replaces a placeholder. Free text has none.
    #[must_use]
    pub fn word(&self, placeholder: Placeholder) -> Option<String> {
        match placeholder {
            Placeholder::SourceIp => self.source_ip.map(|a| a.to_string()),
            Placeholder::DestinationIp => self.destination_ip.map(|a| a.to_string()),
            Placeholder::SourcePort => self.source_port.map(|p| p.get().to_string()),
            Placeholder::DestinationPort => self.destination_port.map(|p| p.get().to_string()),
            Placeholder::Protocol => self.protocol.map(|p| p.word().to_owned()),
            Placeholder::RuleId => self.rule_id.map(|id| id.to_string()),
            Placeholder::Severity => self.severity.map(|s| s.get().to_string()),
            Placeholder::Category
            | Placeholder::DropReason
            | Placeholder::SourceNamespace
            | Placeholder::DestinationNamespace => None,
        }
    }
}
