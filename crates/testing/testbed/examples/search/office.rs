//! Makes up the observations of an office with 5,000 hosts and four sensors, evenly over one day.
//!
//! Ids, uids, ports, sizes and times are random, as real ones are, so they compress no better.

use std::net::Ipv4Addr;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use trawl_events::Observation;
use trawl_events::observation::{Endpoint, Flow, SourceKind};
use trawl_events::values::Protocol;

const HOSTS: u64 = 5_000;
const SERVERS: u64 = 50_000;
const RULES: u64 = 300;
pub const RESOLVER: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 53);
pub const SENSORS: usize = 4;

pub struct Office {
    random: u64,
    template: Observation,
    time: Timestamp,
    /// Between two observations.
    step: SignedDuration,
}

impl Office {
    /// `total` observations end at `end`.
    pub fn new(total: usize, end: Timestamp) -> Self {
        let (day, template) = (
            SignedDuration::from_hours(23),
            trawl_fixtures::observations::alert(0, end),
        );
        Self {
            random: 1,
            template: serde_json::from_value(template).expect("an observation"),
            time: end - day,
            step: day / total as i32,
        }
    }

    /// SplitMix64.
    fn random(&mut self) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.random ^ self.random >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ z >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ z >> 31
    }

    /// Below `limit`, and small numbers far more often: each power of two is as likely as the next.
    fn skewed(&mut self, limit: u64) -> u64 {
        (limit as f64).powf(self.random() as f64 / u64::MAX as f64) as u64 % limit
    }

    fn base64(&mut self, bytes: usize) -> String {
        let random = [self.random(), self.random(), self.random()].map(u64::to_le_bytes);
        BASE64_STANDARD.encode(&random.as_flattened()[..bytes])
    }

    /// Appends the records of one connection: 45 % are DNS, 35 % TLS and 10 % HTTP, and 4 % raise an alert.
    pub fn connection(&mut self, output: &mut Vec<Observation>) {
        let (kind, server) = (self.random() % 100, self.skewed(SERVERS));
        let name = format!("host{}.site{}.example", server % 7, server / 7);
        let address = Ipv4Addr::from((server as u32).wrapping_mul(2_654_435_761) | 1 << 30);
        let (service, port, details) = match kind {
            0..45 => (
                "dns",
                53,
                json!({"dns": {"query": name, "query_type": "A", "response_code": "NOERROR", "answers": [address]}}),
            ),
            45..80 => (
                "ssl",
                443,
                json!({"tls": {"version": "TLSv13", "cipher": "TLS_AES_128_GCM_SHA256", "server_name": name,
                "established": true, "resumed": kind < 55}}),
            ),
            80..90 => (
                "http",
                80,
                json!({"http": {"method": "GET", "host": name, "path": format!("/assets/{:x}.js", self.random() >> 32),
                "user_agent": format!("Mozilla/5.0 (X11; Linux x86_64; rv:{0}.0) Gecko/20100101 Firefox/{0}.0", 120 + self.skewed(20)),
                "status_code": 200, "request_bytes": 0, "response_bytes": self.skewed(1 << 20)}}),
            ),
            _ => ("smb", 445, Value::Null),
        };
        let end = |ip: Ipv4Addr, port: u16| Endpoint::new(std::net::IpAddr::from(ip).into(), Some(port));
        let client = end(
            Ipv4Addr::from(0x0a01_0000 + self.skewed(HOSTS) as u32),
            32_768 + (self.random() % 28_000) as u16,
        );
        let mut flow = match port {
            53 => Flow::new(client, end(RESOLVER, port), Some(Protocol::Udp)),
            _ => Flow::new(client, end(address, port), Some(Protocol::Tcp)),
        };
        let uid = format!("C{}", self.base64(12).replace(['+', '/'], "x"));
        flow.zeek_uid = Some(uid.into());
        if !details.is_null() {
            output.push(self.observation(details, &flow));
        }
        flow.community_id = Some(format!("1:{}", self.base64(20)).into());
        let (sent, received) = (self.skewed(1 << 14), self.skewed(1 << 22));
        let connection = json!({"connection": {"service": service, "duration_seconds": self.skewed(60_000_000) as f64 / 1e6,
            "state": "SF", "history": if port == 53 { "Dd" } else { "ShADadFf" }, "source_bytes": sent, "destination_bytes": received,
            "source_packets": 1 + sent / 500, "destination_packets": 1 + received / 1400, "missed_bytes": 0}});
        output.push(self.observation(connection, &flow));
        if self.random().is_multiple_of(25) {
            let rule = self.skewed(RULES);
            let alert = json!({"signature": {"rule_id": 2_000_000 + rule, "severity": 3 - rule % 3, "revision": 4, "generator_id": 1,
                "category": "Potentially Bad Traffic", "message": format!("LOCAL INFO Observed a suspicious domain, variant {rule}"),
                "application_protocol": service, "host": name, "packet_digest": format!("{:016x}", self.random()),
                "metadata": {"confidence": ["Medium"], "created_at": ["2026_01_12"]}, "flow_start": self.time}});
            flow.zeek_uid = None;
            let mut alert = self.observation(alert, &flow);
            alert.source.kind = SourceKind::Suricata;
            output.push(alert);
        }
    }

    fn observation(&mut self, details: Value, flow: &Flow) -> Observation {
        self.time += self.step;
        let details: trawl_events::details::Details = serde_json::from_value(details).expect("details");
        let event_time =
            Timestamp::from_microsecond(self.time.as_microsecond() - (self.random() % 1000) as i64)
                .expect("a time");
        let mut observation = self.template.clone();
        observation.id = format!("{:016x}{:016x}", self.random(), self.random());
        // A sensor reads its logs twenty times a second.
        observation.observed_at = Timestamp::new(
            self.time.as_second() + 1,
            self.time.subsec_millisecond() / 50 * 49_999_937,
        )
        .expect("a time");
        (observation.event_time, observation.observation_type) = (event_time, details.observation_type());
        (observation.details, observation.flow) = (details, Some(flow.clone()));
        observation.source.kind = SourceKind::Zeek;
        observation
    }
}
