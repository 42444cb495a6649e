//! Trawl's `suricata.yaml`, for a link and for a capture file.

mod networks;

pub use networks::{DEFAULT_HOME_NETWORKS, Networks, listed_home, network_variables, own_values};

const TEMPLATE: &str = include_str!("../config/suricata.yaml");
pub const YAML_HEADER: &str = "%YAML 1.1\n---\n";

/// The memory that Suricata may use for traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryCaps {
    pub flow_mib: u64,
    pub stream_mib: u64,
    pub reassembly_mib: u64,
    pub http_mib: u64,
    pub defrag_mib: u64,
    pub flow_buckets: u64,
}

/// The text of the file. `extra_types` are written to the EVE log beside alerts and statistics.
pub fn suricata<'a>(
    threads: u32,
    caps: MemoryCaps,
    extra_types: impl IntoIterator<Item = &'a str>,
) -> String {
    let types: String = extra_types
        .into_iter()
        .map(|name| match name {
            // Otherwise these lack the method and the status, and the server name.
            "http" => "\n        - http: {extended: yes}".into(),
            "tls" => "\n        - tls: {extended: yes, ja4: on}".into(),
            // Otherwise only acknowledgements are logged, which can lack the name of the client.
            "dhcp" => "\n        - dhcp: {extended: yes}".into(),
            "files" => "\n        - files: {force-hash: [sha256]}".into(),
            _ => format!("\n        - {}", serde_json::json!(name)),
        })
        .collect();
    let numbers = [
        ("{threads}", threads.into()),
        ("{flow-mib}", caps.flow_mib),
        ("{stream-mib}", caps.stream_mib),
        ("{reassembly-mib}", caps.reassembly_mib),
        ("{http-mib}", caps.http_mib),
        ("{defrag-mib}", caps.defrag_mib),
        ("{flow-buckets}", caps.flow_buckets),
    ];
    let text = numbers.iter().fold(TEMPLATE.to_owned(), |text, (name, value)| {
        text.replace(name, &value.to_string())
    });
    text.replace("{extra-types}", &types)
}
