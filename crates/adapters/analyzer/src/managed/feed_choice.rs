//! Chooses how an analyzer gets its packets.

use trawl_api::FeedKind;
use trawl_config::analyzers::FeedSetting;
use trawl_config::pods::AnalyzerSpec;

use super::content::ContentState;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum FeedChoice {
    /// The content or the daemon is not known yet.
    #[default]
    Undecided,
    SharedMemory,
    /// With the reason why it is not shared memory, as in the next two.
    Veth(String),
    /// The operator reads this in the status, and replaces the pod by one with the privileges for a veth.
    NeedsPrivileges(String),
    /// The installation allows no veth.
    Impossible(String),
}

/// `feed` and `feedReason` of the status.
pub struct ReportedFeed<'a> {
    pub kind: Option<FeedKind>,
    pub reason: Option<&'a str>,
}

impl FeedChoice {
    pub fn new(spec: &AnalyzerSpec, content: &ContentState, has_daemon_answered: bool) -> Self {
        let setting = spec.settings.feed;
        let obstacle = match (setting, &content.ring_obstacle) {
            (FeedSetting::Veth, _) => format!("analyzers.{}.feed in trawl.yaml is set to veth", spec.name),
            (_, Some(obstacle)) => obstacle.clone(),
            _ if has_daemon_answered && content.current.is_some() => return Self::SharedMemory,
            _ => return Self::Undecided,
        };
        match (setting, spec.has_net_raw) {
            (FeedSetting::SharedMemory, _) => Self::Impossible(obstacle),
            (_, true) => Self::Veth(obstacle),
            (_, false) => Self::NeedsPrivileges(obstacle),
        }
    }

    /// The feed that can be opened now.
    pub fn usable(&self) -> Option<FeedKind> {
        match self {
            Self::SharedMemory => Some(FeedKind::SharedMemory),
            Self::Veth(_) => Some(FeedKind::Veth),
            _ => None,
        }
    }

    pub fn reported(&self) -> ReportedFeed<'_> {
        match self {
            Self::Veth(reason) | Self::NeedsPrivileges(reason) => ReportedFeed {
                kind: Some(FeedKind::Veth),
                reason: Some(reason),
            },
            _ => ReportedFeed {
                kind: self.usable(),
                reason: None,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use trawl_config::analyzers::AnalyzerSettings;
    use trawl_config::pods::Analyzer;

    use super::*;

    #[test]
    fn veth_is_chosen_only_for_a_reason_and_where_it_is_allowed() {
        use FeedSetting::{Auto, SharedMemory, Veth};
        for (setting, has_net_raw, obstacle, daemon, expected) in [
            (Auto, false, None, false, "Undecided"),
            (Auto, true, None, true, "SharedMemory"),
            (Auto, false, Some("static"), false, "NeedsPrivileges(\"static"),
            (Auto, true, Some("static"), true, "Veth(\"static"),
            (Veth, true, None, true, "Veth(\"analyzers.zeek.feed"),
            (SharedMemory, true, Some("static"), true, "Impossible(\"static"),
        ] {
            let mut spec = AnalyzerSpec::new(Analyzer::Zeek, AnalyzerSettings::new(Analyzer::Zeek));
            (spec.settings.feed, spec.has_net_raw) = (setting, has_net_raw);
            let content = ContentState {
                current: Some(Default::default()),
                ring_obstacle: obstacle.map(String::from),
                ..ContentState::default()
            };
            let choice = format!("{:?}", FeedChoice::new(&spec, &content, daemon));
            assert!(choice.starts_with(expected), "{choice}");
        }
    }
}
