//! Completes the `HOME_NET` of the Suricata on the feed, whose package has no IPv6 in it.

use anyhow::Context as _;
use tempfile::NamedTempFile;
use trawl_analyzer::settings::network_variables;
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
        let file = tempfile::Builder::new().prefix("trawl-networks-").tempfile()?;
        let include = suricata::write_include(file.path(), &network_variables(&[], &[], &own))?;
        std::io::Result::Ok((file, include))
    };
    let (file, include) =
        write().context("cannot write the home networks for Suricata to a temporary file")?;
    feed.program.push(include);
    Ok(Some(file))
}
