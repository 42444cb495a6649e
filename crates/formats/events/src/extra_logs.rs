//! Zeek logs and EVE types that have no observation type of their own: which are retained, and how they are copied.

pub(crate) mod bounded;
pub(crate) mod sensitive;

/// The further logs of Zeek that are retained unless a tap names its own.
pub const DEFAULT_ZEEK_LOGS: &[&str] = &[
    "dce_rpc",
    "dhcp",
    "ftp",
    "intel",
    "kerberos",
    "ntlm",
    "quic",
    "rdp",
    "smb_files",
    "smb_mapping",
    "smtp",
    "software",
    "ssh",
    "tunnel",
];

/// Which further records of an analyzer become observations of the type `log`.
#[derive(Clone, Debug, Default)]
pub struct Retained {
    /// Names of Zeek logs or EVE event types, or `*` for all. `None` is [`DEFAULT_ZEEK_LOGS`], and no EVE type.
    pub logs: Option<Vec<String>>,
    /// Whether their fields with credentials and payload are kept.
    pub sensitive: bool,
}

impl Retained {
    pub(crate) fn includes(&self, name: &str, defaults: &[&str]) -> bool {
        match &self.logs {
            Some(logs) => logs.iter().any(|log| log == name || log == "*"),
            None => defaults.contains(&name),
        }
    }
}
