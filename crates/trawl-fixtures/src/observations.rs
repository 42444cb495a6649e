//! Observations as JSON.

use std::fmt::Display;

use serde_json::{Value, json};

pub const CLIENT: &str = "192.168.1.50";
pub const SERVER: &str = "203.0.113.10";
/// Of the flow of [`alert`].
pub const COMMUNITY_ID: &str = "1:LQU9qZlK+B5F3KDmev6m5PMibrg=";

/// A record of Zeek about a TCP connection from [`CLIENT`] to port 443 of [`SERVER`]. `details` has one body, such as
/// `{"dns": {"query": "example.com"}}`.
pub fn observation(id: u128, time: impl Display, details: Value) -> Value {
    let type_ = details.as_object().and_then(|bodies| bodies.keys().next());
    json!({
        "schema_version": "trawl.observation/v1alpha1",
        "id": format!("{id:032x}"),
        "event_time": time.to_string(),
        "observed_at": time.to_string(),
        "source": {"kind": "Zeek", "version": "8.0.1"},
        "tap": {"namespace": "trawl-system", "name": "north-south", "uid": "6e4f5c85-4a55-4f10-9ccd-6bb937a5f855"},
        "target": {"node": "sensor-01", "interface": "mirror0"},
        "observation_type": type_,
        "details": details,
        "flow": {
            "source": {"ip": CLIENT, "port": 44321},
            "destination": {"ip": SERVER, "port": 443},
            "protocol": "tcp",
        },
    })
}

/// An alert of the rule 2019401, with severity 2, about the same connection.
pub fn alert(id: u128, time: impl Display) -> Value {
    let signature = json!({
        "rule_id": 2_019_401, "severity": 2, "category": "Potentially Bad Traffic", "message": "LOCAL suspicious outbound TLS",
    });
    let mut alert = observation(id, time, json!({"signature": signature}));
    alert["source"] = json!({"kind": "Suricata", "version": "8.0.1"});
    alert["flow"]["community_id"] = COMMUNITY_ID.into();
    alert
}
