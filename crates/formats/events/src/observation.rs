//! The envelope `trawl.observation/v1alpha1`.

use std::fmt;
use std::net::SocketAddr;

use jiff::Timestamp;
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::details::{Details, ObservationType};
use crate::pod::FlowPods;
use crate::record::Rejection;
use crate::text::Text;
use crate::values::{Address, Port, Protocol};

/// Hex digits of [`Observation::id`].
pub(crate) const ID_DIGITS: usize = 32;

/// Declares an object of the schema. The fields of the second block are optional, and left out when absent.
macro_rules! object {
    (
        $(#[$meta:meta])* $name:ident { $($(#[$field_meta:meta])* $field:ident: $type:ty,)* }
        optional { $($(#[$optional_meta:meta])* $optional:ident: $optional_type:ty,)* }
    ) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        // Only the schema is closed: a worker must read the alerts of a newer sensor.
        #[schemars(deny_unknown_fields)]
        pub struct $name {
            $($(#[$field_meta])* pub $field: $type,)*
            $(
                $(#[$optional_meta])*
                #[serde(skip_serializing_if = "Option::is_none")]
                pub $optional: Option<$optional_type>,
            )*
        }
    };
}
pub(crate) use object;

object! {
    /// One thing that an analyzer observed on a tap.
    Observation {
        schema_version: SchemaVersion,
        /// Hash of tap, node and record: the same when a record is read again.
        #[schemars(pattern("^[0-9a-f]{32}$"))]
        id: String,
        /// When it happened, by the analyzer. For a connection: when it began.
        #[schemars(with = "String", extend("format" = "date-time"))]
        event_time: Timestamp,
        /// When the sensor read the record.
        #[schemars(with = "String", extend("format" = "date-time"))]
        observed_at: Timestamp,
        source: Source,
        tap: Tap,
        target: Target,
        observation_type: ObservationType,
        details: Details,
    } optional {
        /// Absent for certificates, and for files, notices, weirds and logs that belong to no flow.
        flow: Flow,
        duplication: Duplication,
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum SchemaVersion {
    #[serde(rename = "trawl.observation/v1alpha1")]
    V1Alpha1,
}

/// Present when the same source observed the same rule, query, request, file or name between the same endpoints at
/// most 1 ms apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Duplication {
    Suspected,
}

object! {
    /// The program that wrote the record.
    Source { kind: SourceKind, } optional { version: Text<64>, }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum SourceKind {
    Suricata,
    Zeek,
    Hubble,
    // trawlctl itself, which lists the connections of a capture where Suricata is not installed.
    Trawl,
}

object! {
    /// The NetworkTap.
    Tap { namespace: Text, name: Text, uid: Text, } optional {}
}

object! {
    /// Where the packets arrived.
    Target { node: Text, interface: Text, } optional {}
}

object! {
    /// For Suricata the source sent the packet; for Zeek it began the connection.
    Flow {
        source: Endpoint,
        destination: Endpoint,
    } optional {
        /// tcp, udp, icmp, icmp6, sctp, or the analyzer's name or number of another one, in lower case.
        protocol: Text<32>,
        /// As the analyzer computed it. Joins the records of Suricata and Zeek.
        community_id: Text<64>,
        /// Joins the records of Zeek about one connection.
        zeek_uid: Text<64>,
        /// The outermost VLAN tag.
        vlan: u16,
        /// Present in Hubble's drops, and in the records of node taps if pod names are enabled.
        pods: Box<FlowPods>,
    }
}

object! {
    /// One end of a flow.
    #[derive(Copy, Eq, Hash, PartialOrd, Ord)]
    Endpoint { ip: Address, } optional { port: Port, }
}

impl Flow {
    pub fn new(source: Endpoint, destination: Endpoint, protocol: Option<Protocol>) -> Self {
        Self {
            source,
            destination,
            protocol: protocol.map(|protocol| protocol.name().into()),
            community_id: None,
            zeek_uid: None,
            vlan: None,
            pods: None,
        }
    }

    /// Source and destination, of which one may be 0. Two zeros also stand for ports that the analyzer could not read.
    pub fn ports(&self) -> Option<[u16; 2]> {
        Some([self.source.port, self.destination.port].map(|port| port.map_or(0, Port::get)))
            .filter(|ports| *ports != [0, 0])
    }

    /// Whether the source is the client with this address. A forwarded address may equal the server's, and then the client
    /// is taken to have the higher port.
    pub fn is_from_client(&self, client: Address) -> bool {
        self.source.ip == client
            && (self.destination.ip != client || self.source.port >= self.destination.port)
    }

    /// The protocol, if its number is known.
    pub fn known_protocol(&self) -> Option<Protocol> {
        Protocol::parse(self.protocol.as_ref()?.as_str()).ok()
    }
}

impl fmt::Display for Flow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let protocol = self.protocol.as_ref().map_or("ip", Text::as_str);
        write!(f, "{protocol} {} -> {}", self.source, self.destination)
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.port {
            Some(port) => SocketAddr::new(self.ip.get(), port.get()).fmt(f),
            None => self.ip.fmt(f),
        }
    }
}

impl Endpoint {
    /// Analyzers write port 0 where there is none.
    pub fn new(ip: Address, port: Option<u16>) -> Self {
        Self {
            ip,
            port: port.and_then(|port| Port::new(port.into()).ok()),
        }
    }
}

impl Observation {
    /// Checks the rules of the schema that the types of the fields do not enforce.
    ///
    /// # Errors
    /// Names the first invalid field.
    pub fn validate(&self) -> Result<(), Rejection> {
        let require = |is_valid: bool, field| is_valid.then_some(()).ok_or(Rejection::Field(field));
        let is_hex = self.id.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
        require(self.id.len() == ID_DIGITS && is_hex, "id")?;
        require(self.event_time > Timestamp::UNIX_EPOCH, "event_time")?;
        require(self.observed_at > Timestamp::UNIX_EPOCH, "observed_at")?;
        require(
            self.observation_type == self.details.observation_type(),
            "details",
        )?;
        match self.flow.is_none() && self.observation_type.needs_flow() {
            true => Err(Rejection::NoAddresses),
            false => Ok(()),
        }
    }

    /// Whether a drill made it up.
    pub fn is_drill(&self) -> bool {
        matches!(&self.details, Details::Signature(alert) if alert.drill.is_some())
    }

    /// Appends the observation as one line of JSON.
    pub fn write_line(&self, output: &mut Vec<u8>) {
        serde_json::to_writer(&mut *output, self)
            .expect("all keys are strings, and a vector takes every write");
        output.push(b'\n');
    }

    /// The JSON Schema, draft 2020-12.
    pub fn schema() -> Value {
        let settings = SchemaSettings::draft2020_12().for_serialize();
        let generator = settings
            .with_transform(RecursiveTransform(forbid_null))
            .into_generator();
        let mut schema = generator.into_root_schema_for::<Self>().to_value();
        let rules = ObservationType::ALL.iter().map(|type_| {
            let mut rule = json!({"properties": {"observation_type": {"const": type_}, "details": {"required": [type_]}}});
            if type_.needs_flow() {
                rule["required"] = json!(["flow"]);
            }
            rule
        });
        schema["oneOf"] = rules.collect();
        schema.sort_all_objects();
        schema
    }
}

/// schemars allows null for every optional field; an observation leaves such fields out.
fn forbid_null(schema: &mut Schema) {
    if let Some(type_ @ Value::Array(_)) = schema.get_mut("type") {
        *type_ = type_[0].take();
    }
    if let Some(mut alternatives) = schema.remove("anyOf") {
        schema.insert("$ref".into(), alternatives[0]["$ref"].take());
    }
}
