//! The uppermost layer of an analyzer's content: the settings of the tap, and its local rules or scripts.

use std::path::Path;

use ipnet::IpNet;
use trawl_config::site::SiteSettings;
use trawl_content::{ContentError, SiteFiles};
use trawl_text::parse_network;

/// Holds the settings in the layer, so that they are checked, stored and rolled back with the rest of the content.
pub const SETTINGS_FILE: &str = "trawl-site.json";

/// The layer, or why it cannot be read. `None` until the API server has answered.
pub type SiteLayer = Option<Result<SiteFiles, String>>;

/// The settings in merged content.
pub(super) fn settings_in(directory: &Path) -> Result<SiteSettings, ContentError> {
    match std::fs::read(directory.join(SETTINGS_FILE)) {
        Ok(bytes) => serde_json::from_slice(&bytes)
            .map_err(|_| ContentError::Invalid(format!("{SETTINGS_FILE} is reserved for Trawl"))),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(SiteSettings::default()),
        Err(error) => Err(error.into()),
    }
}

/// Parses the networks, so that nothing else reaches a configuration file.
pub(super) fn networks(texts: &[String]) -> Result<Vec<IpNet>, ContentError> {
    let invalid = || ContentError::Invalid("a network of the tap is not an IP address or CIDR block".into());
    texts
        .iter()
        .map(|text| parse_network(text).ok_or_else(invalid))
        .collect()
}
