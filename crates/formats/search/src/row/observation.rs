//! The fields of an observation's row, without writing that row.

use std::cell::OnceCell;

use trawl_events::Observation;
use trawl_events::observation::{Duplication, SourceKind};
use trawl_events::text::Text;

use super::{host_name, payload_bytes, to_json};
use crate::filter::Name;
use crate::plan::{Field, Row, SUBTYPES, Value};

pub struct ObservationFields<'a> {
    observation: &'a Observation,
    details: OnceCell<String>,
}

impl<'a> ObservationFields<'a> {
    pub fn new(observation: &'a Observation) -> Self {
        Self {
            observation,
            details: OnceCell::new(),
        }
    }
}

fn text<const MAX: usize>(text: &Text<MAX>) -> Option<Value<'_>> {
    Field::Details.parse(text.as_str())
}

impl Row for ObservationFields<'_> {
    fn get(&self, field: Field) -> Option<Value<'_>> {
        let record = self.observation;
        let flow = record.flow.as_ref();
        let pods = || flow?.pods.as_deref();
        let (source_pod, destination_pod) = (|| pods()?.source.as_ref(), || pods()?.destination.as_ref());
        let number = |number: u32| Some(Value::Number(number.into()));
        match field {
            Field::Time => Some(Value::Time(record.event_time)),
            Field::Type => Some(record.observation_type.as_str().into()),
            Field::Id => field.parse(&record.id),
            Field::ObservedAt => Some(Value::Time(record.observed_at)),
            Field::SourceKind => Some(Value::from(match record.source.kind {
                SourceKind::Suricata => "Suricata",
                SourceKind::Zeek => "Zeek",
                SourceKind::Hubble => "Hubble",
                SourceKind::Trawl => "Trawl",
            })),
            Field::SourceVersion => text(record.source.version.as_ref()?),
            Field::TapNamespace => text(&record.tap.namespace),
            Field::TapName => text(&record.tap.name),
            Field::TapUid => text(&record.tap.uid),
            Field::Node => text(&record.target.node),
            Field::Interface => text(&record.target.interface),
            Field::SourceIp => Some(Value::Address(flow?.source.ip.get())),
            Field::SourcePort => number(flow?.source.port?.get().into()),
            Field::DestinationIp => Some(Value::Address(flow?.destination.ip.get())),
            Field::DestinationPort => number(flow?.destination.port?.get().into()),
            Field::Protocol => text(flow?.protocol.as_ref()?),
            Field::CommunityId => text(flow?.community_id.as_ref()?),
            Field::ZeekUid => text(flow?.zeek_uid.as_ref()?),
            Field::Vlan => number(flow?.vlan?.into()),
            Field::PodLookup => Some(
                serde_json::to_value(pods()?.lookup)
                    .ok()?
                    .as_str()?
                    .to_owned()
                    .into(),
            ),
            Field::SourcePodNamespace => text(&source_pod()?.namespace),
            Field::SourcePod => text(&source_pod()?.name),
            Field::SourceWorkload => text(source_pod()?.workload.as_ref()?),
            Field::DestinationPodNamespace => text(&destination_pod()?.namespace),
            Field::DestinationPod => text(&destination_pod()?.name),
            Field::DestinationWorkload => text(destination_pod()?.workload.as_ref()?),
            Field::Duplication => record
                .duplication
                .map(|Duplication::Suspected| "Suspected".into()),
            Field::RuleId => number(record.alert()?.rule_id),
            Field::Severity => number(record.alert()?.severity.get().into()),
            Field::Name => Some(Name::canonical(host_name(&record.details)?))
                .filter(|name| !name.is_empty())
                .map(Value::from),
            Field::Bytes => payload_bytes(&record.details).map(Value::Number),
            Field::Details => Some(
                self.details
                    .get_or_init(|| to_json(&record.details))
                    .as_str()
                    .into(),
            ),
            Field::Subtype => SUBTYPES.iter().find_map(|subtype| subtype.of(self)),
            Field::Sender
            | Field::Receipt
            | Field::ExpiresAt
            | Field::HasContext
            | Field::From
            | Field::To
            | Field::Count
            | Field::Kind
            | Field::Analyzer
            | Field::Ongoing
            | Field::Intermittent => None,
        }
    }
}
