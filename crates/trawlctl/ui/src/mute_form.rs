//! What a user has typed to mute or unmute a rule.

use jiff::Timestamp;
use serde::Deserialize;
use trawl_api::Mute;
use trawl_client::Failure;
use trawl_client::tap::mute::{self, DEFAULT_DURATION};

use crate::html::encode;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct MuteForm {
    pub tap: String,
    pub rule: String,
    /// Empty for all hosts.
    pub network: String,
    pub reason: String,
    /// `None` until the form was sent.
    pub duration: Option<String>,
}

impl MuteForm {
    pub fn duration(&self) -> &str {
        self.duration.as_deref().unwrap_or(DEFAULT_DURATION)
    }

    /// The rule and the hosts. An error begins with the name of its input.
    pub fn scope(&self) -> Result<Mute, Failure> {
        let rule = self.rule.trim().parse().ok().filter(|id| *id > 0);
        let rule = rule.ok_or_else(|| Failure::invalid_input("rule", "must be from 1 to 4294967295"))?;
        let network = Some(self.network.trim())
            .filter(|text| !text.is_empty())
            .map(str::parse);
        let network = network
            .transpose()
            .map_err(|error| Failure::invalid_input("network", error))?;
        Ok(mute::scope(rule, network))
    }

    pub fn mute(&self, now: Timestamp) -> Result<Mute, Failure> {
        mute::complete(self.scope()?, &self.reason, self.duration(), now)
    }
}

/// The address of a route, with the form filled in.
pub fn link(route: &str, tap: &str, mute: &Mute) -> String {
    let [network, reason] =
        [&mute.network, &mute.reason].map(|text| encode(text.as_deref().unwrap_or_default()));
    format!(
        "{route}?tap={}&rule={}&network={network}&reason={reason}",
        encode(tap),
        mute.rule_id
    )
}
