//! The address of a transcript: which capture, which flow, and how it is shown.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use trawl_api::CaptureJob;
use trawl_api::names::{FLOW_ANNOTATION, OBSERVATION_ANNOTATION};
use trawl_artifact::alert_match::AlertMatch;
use trawl_client::Failure;
use trawl_client::capture::event_of;
use trawl_client::search::describe::visible;
use trawl_events::Observation;
use trawl_events::details::Details;
use trawl_events::values::{Port, Protocol};
use trawl_policy::fingerprint;
use trawl_transcript::{Event, FlowPattern, Format, Selection};

use crate::html::encode;

/// Has all that is needed of a record, so that turning a page is no search.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct TranscriptQuery {
    /// Of the CaptureJob.
    pub name: String,
    pub flow: String,
    /// Ids with commas between them.
    pub vlan: String,
    pub connection: Option<u64>,
    /// The ID, message, time and packet digest of a record.
    pub id: String,
    pub message: String,
    pub time: Option<Timestamp>,
    pub digest: Option<String>,
    /// The ID of the alert whose context has the flow, if the capture is for that alert.
    pub alert: String,
    pub hex: bool,
    pub as_sent: bool,
    pub page: Option<u64>,
    /// The number of a packet, whose page is shown.
    pub at: Option<u64>,
    /// Whether the flows that match `q` are listed in place of a transcript, beginning `after` a flow.
    pub list: bool,
    pub q: String,
    pub after: String,
    /// The rule of the record, for a file that does not state the rule.
    #[serde(skip)]
    pub matched: Option<AlertMatch>,
}

impl TranscriptQuery {
    pub fn of_flow(name: &str, flow: FlowPattern, vlans: &[u16]) -> Self {
        Self {
            name: name.into(),
            flow: flow.to_string(),
            vlan: Vec::from_iter(vlans.iter().map(u16::to_string)).join(","),
            ..Self::default()
        }
    }

    /// The list of all flows of a capture.
    pub fn of_list(name: &str) -> Self {
        Self {
            name: name.into(),
            list: true,
            ..Self::default()
        }
    }

    /// `None` for a record without a flow.
    pub fn of_record(name: &str, record: &Observation) -> Option<Self> {
        let flow = record.flow.as_ref()?;
        let alert = match &record.details {
            Details::Signature(alert) => Some(alert),
            _ => None,
        };
        let pattern = FlowPattern {
            protocol: flow.known_protocol().map(Protocol::number),
            // An address from an X-Forwarded-For header is in no packet.
            ends: [flow.source, flow.destination].map(|end| {
                let is_real = alert.is_none_or(|alert| alert.unverified_ip != Some(end.ip));
                is_real.then(|| (end.ip.get(), end.port.map_or(0, Port::get)))
            }),
            ..FlowPattern::default()
        };
        let vlans = alert.map_or(flow.vlan.as_slice(), |alert| &alert.vlan);
        let late = alert.filter(|alert| alert.late == Some(true));
        Some(Self {
            id: record.id.clone(),
            message: alert.map_or("", |alert| alert.message.as_str()).into(),
            time: late
                .and_then(|alert| alert.flow_start)
                .or(Some(record.event_time)),
            digest: alert.and_then(|alert| Some(alert.packet_digest.as_ref()?.as_str().into())),
            matched: alert.map(|alert| AlertMatch {
                rule: alert.rule.as_ref().map(|rule| rule.as_str().into()),
                rule_truncated: alert.rule_truncated == Some(true),
                flow_start: alert.flow_start,
                ..AlertMatch::default()
            }),
            ..Self::of_flow(name, pattern, vlans)
        })
    }

    /// Whether the record is an alert, and the capture was not made for it. The file then lacks the alert's rule.
    pub fn needs_rule_from_record(&self, job: &CaptureJob) -> bool {
        let is_own = event_of(&job.spec).is_some_and(|event| event.fingerprint == fingerprint(&self.id));
        !is_own && !self.message.is_empty()
    }

    pub fn title(&self) -> String {
        match self.message.as_str() {
            _ if self.list => "Flows".into(),
            "" => "Transcript".into(),
            message => format!("Transcript: {}", visible(message)),
        }
    }

    pub fn selection(&self) -> Result<Selection, Failure> {
        let flow = (!self.flow.is_empty()).then(|| self.flow.parse()).transpose();
        let vlans: Result<_, _> = self.vlan.split_terminator(',').map(str::parse::<u16>).collect();
        Ok(Selection {
            flow: flow.map_err(|error| Failure::usage(format!("flow: {error}")))?,
            vlans: vlans.map_err(|_| Failure::usage("vlan: expected ids, such as 10,20"))?,
            connection: self.connection,
            event: self.time.map(|time| Event {
                time,
                fingerprint: fingerprint(&self.id),
                digest: self.digest.clone(),
                alert: self.matched.clone(),
            }),
        })
    }

    pub fn format(&self) -> Format {
        Format {
            is_hex: self.hex,
            decodes_http: !self.as_sent,
        }
    }

    pub fn link(&self) -> String {
        self.address("transcript")
    }

    /// The link after a change, which also returns to the page of the trigger.
    pub fn link_with(&self, change: impl FnOnce(&mut Self)) -> String {
        let mut changed = Self {
            page: None,
            at: None,
            ..self.clone()
        };
        change(&mut changed);
        changed.link()
    }

    /// The transcript of a listed flow.
    pub fn flow_link(&self, flow: FlowPattern, vlans: &[u16]) -> String {
        let Self { flow, vlan, .. } = Self::of_flow("", flow, vlans);
        self.link_with(|query| {
            (query.flow, query.vlan, query.list) = (flow, vlan, false);
            query.q.clear();
            query.after.clear();
        })
    }

    /// Where a form posts to download the capture and then show the transcript.
    pub fn action(&self) -> String {
        self.address("follow")
    }

    /// The same, where a capture may be made. All clicks with one `nonce` ask for the same job.
    pub fn action_with_capture(&self, nonce: u32) -> String {
        format!("{}&nonce={nonce}", self.action())
    }

    /// Where a form posts to keep the flow as evidence.
    pub fn keep_action(&self) -> String {
        self.address("keep")
    }

    /// The annotations that file a capture under this record and its flow.
    pub fn annotations(&self) -> [(String, String); 2] {
        let flow = match self.flow.rsplit_once(' ') {
            Some((start, destination))
                if self
                    .flow
                    .parse()
                    .is_ok_and(|flow: FlowPattern| !flow.ends.contains(&None)) =>
            {
                format!("{start} -> {destination}")
            }
            _ => self.flow.clone(),
        };
        [
            (OBSERVATION_ANNOTATION.into(), self.id.clone()),
            (FLOW_ANNOTATION.into(), flow),
        ]
    }

    /// Whether the flow is taken from the context of an alert.
    pub fn is_in_context(&self) -> bool {
        self.captured_record() != self.id
    }

    /// Where an HTTP body is saved from.
    pub fn body_link(&self, number: u64) -> String {
        format!("{}&body={number}", self.address("body"))
    }

    /// The ID of the record that the capture is for.
    pub fn captured_record(&self) -> &str {
        if self.alert.is_empty() {
            &self.id
        } else {
            &self.alert
        }
    }

    fn address(&self, path: &str) -> String {
        let fields = json!(self);
        let pairs = fields
            .as_object()
            .into_iter()
            .flatten()
            .filter_map(|(name, value)| match value {
                Value::Null | Value::Bool(false) => None,
                Value::String(text) => (!text.is_empty()).then(|| format!("{name}={}", encode(text))),
                other => Some(format!("{name}={other}")),
            });
        format!("{path}?{}", Vec::from_iter(pairs).join("&"))
    }
}
