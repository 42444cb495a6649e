//! Completes the `HOME_NET` of the Suricata on the feed, whose package has no IPv6 in it.

use std::io::Write;
use std::os::unix::fs::PermissionsExt;

use anyhow::Context as _;
use tempfile::NamedTempFile;
use trawl_analyzer::settings::{YAML_HEADER, network_variables};
use trawl_feed::suricata;

use crate::cli::FeedArgs;

/// Gives an address family that its `HOME_NET` lacks the default of a tap. Suricata reads the returned file at each reload
/// of its rules, which would forget a `--set`.
pub fn complete(feed: &mut FeedArgs) -> anyhow::Result<Option<NamedTempFile>> {
    let program = Some(&feed.program).filter(|program| trawl_feed::is_suricata(program));
    // Suricata itself will say what is wrong with its configuration.
    let Some(settings) = program.and_then(|words| suricata::settings(&words[0], &words[1..]).ok()) else {
        return Ok(None);
    };
    let own = ["HOME_NET", "EXTERNAL_NET"].map(|name| {
        let value = settings.get(&format!("vars.address-groups.{name}"));
        value.map_or_else(String::new, |value| format!("{name}: \"{value}\""))
    });
    let write = || {
        let mut file = tempfile::Builder::new().prefix("trawl-networks-").tempfile()?;
        write!(file, "{YAML_HEADER}{}", network_variables(&[], &[], &own))?;
        // Suricata runs as another user.
        file.as_file().set_permissions(PermissionsExt::from_mode(0o644))?;
        std::io::Result::Ok(file)
    };
    let file = write().context("cannot write the home networks for Suricata to a temporary file")?;
    feed.program.extend(["--include".into(), file.path().into()]);
    Ok(Some(file))
}
