//! The settings that make Suricata treat stored packets as a sensor treats a link, but without its limits.

/// A limit of 0 is none.
pub const WHOLE_STREAMS: &str = "\
stream.reassembly.depth: 0
app-layer.protocols.smtp.enabled: yes
app-layer.protocols.smtp.mime: {decode-mime: yes, decode-base64: yes, decode-quoted-printable: yes}
app-layer.protocols.smtp.inspected-tracker: {content-limit: 0, content-inspect-min-size: 32768, content-inspect-window: 4096}
";
/// Read after the settings of the site.
/// The limits on bodies are here because any other setting of libhtp there would restore them.
pub const OVERRIDES: &str = "\
stats: {enabled: yes, interval: 600}
logging: {default-log-level: notice, outputs: [{console: {enabled: yes, type: json}}]}
pcap-file: {checksum-checks: no}
unix-command: {enabled: no}
app-layer.protocols.http.libhtp.default-config.request-body-limit: 0
app-layer.protocols.http.libhtp.default-config.response-body-limit: 0
app-layer.protocols.http.libhtp.default-config.compression-bomb-limit: 1gb
app-layer.protocols.http.libhtp.default-config.decompression-time-limit: 1000000
";
/// With one thread the alerts are the same in every run, and in the order of the packets. Without random seeds, so are
/// the IDs of flows, and thereby those of records.
pub const ARGUMENTS: [&str; 7] = [
    "--data-dir=.",
    "--runmode=single",
    "--no-random",
    "-k",
    "none",
    "-r",
    "/dev/stdin",
];
