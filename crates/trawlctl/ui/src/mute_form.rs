//! What a user has typed to mute or unmute a rule.

use jiff::Timestamp;
use serde::Deserialize;
use trawl_api::Mute;
use trawl_client::Failure;
use trawl_client::tap::mute::{self, DEFAULT_DURATION};
use trawl_search::filter::Network;

use crate::html::encode;

/// [`DEFAULT_DURATION`] in days.
const DEFAULT_DAYS: u64 = 7;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct MuteForm {
    pub tap: String,
    pub rule: String,
    /// Empty for all hosts.
    pub network: String,
    pub reason: String,
    pub duration: Option<String>,
    /// Present when the user has chosen Preview.
    pub preview: Option<String>,
    /// The version of the mute that the user agrees to replace or to lift.
    pub confirmed: Option<String>,
}

impl MuteForm {
    pub fn duration(&self) -> &str {
        self.duration.as_deref().unwrap_or(DEFAULT_DURATION)
    }

    /// The rule and the hosts. An error begins with the name of its input.
    pub fn scope(&self) -> Result<Mute, Failure> {
        Ok(mute::scope(self.rule()?, mute::parse_hosts(&self.network)?))
    }

    /// The same, to find a mute that exists.
    pub fn existing_scope(&self) -> Result<Mute, Failure> {
        Ok(mute::scope(
            self.rule()?,
            mute::parse_hosts_of_existing(&self.network)?,
        ))
    }

    fn rule(&self) -> Result<u32, Failure> {
        trawl_search::typed::rule(&self.rule).map_err(|error| Failure::invalid_input("rule", error))
    }

    pub fn mute(&self, now: Timestamp) -> Result<Mute, Failure> {
        mute::complete(self.scope()?, &self.reason, self.duration(), now)
    }
}

/// The address of a route for the rule and the hosts of a mute.
pub fn link(route: &str, tap: &str, mute: &Mute) -> String {
    let typed = mute.network.as_deref().unwrap_or_default();
    let network = typed
        .parse::<Network>()
        .map_or(typed.into(), |network| network.to_string());
    format!(
        "{route}?tap={}&rule={}&network={}",
        encode(tap),
        mute.rule_id,
        encode(&network)
    )
}

/// The same with the reason, and with a duration that ends the mute no earlier than it ends now.
pub fn link_to_renew(route: &str, tap: &str, mute: &Mute, now: Timestamp) -> String {
    let left = |until: Timestamp| {
        now.duration_until(until)
            .unsigned_abs()
            .as_secs()
            .div_ceil(86_400)
    };
    let duration = match &mute.until {
        None => "forever".into(),
        Some(until) if !mute.is_expired(now) && left(until.0) > DEFAULT_DAYS => format!("{}d", left(until.0)),
        Some(_) => DEFAULT_DURATION.into(),
    };
    let reason = encode(mute.reason.as_deref().unwrap_or_default());
    format!("{}&reason={reason}&duration={duration}", link(route, tap, mute))
}

#[cfg(test)]
mod tests {
    use trawl_testbed::reports::ago;

    use super::*;

    #[test]
    fn renewal_never_shortens_a_mute() {
        for (duration, renewed) in [
            ("forever", "forever"),
            ("90d", "90d"),
            ("169h", "8d"),
            ("1h", DEFAULT_DURATION),
        ] {
            let mute = mute::complete(mute::scope(7, None), "a", duration, ago(0)).unwrap();
            assert!(
                link_to_renew("mute", "t", &mute, ago(0)).ends_with(&format!("duration={renewed}")),
                "{duration}"
            );
        }
        assert_eq!(DEFAULT_DURATION, format!("{DEFAULT_DAYS}d"));
    }
}
