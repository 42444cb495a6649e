//! Arguments of `trawlctl tap mute` and `trawlctl tap unmute`.

use clap::Args;

use super::RouteArgs;

#[derive(Debug, Args)]
#[command(after_help = "\
A muted rule raises no alerts, so it starts no captures either. The command first counts the alerts
of the last 24 hours that the mute would have hidden, which is one search. Muting the same rule for
the same hosts again replaces the reason and the expiry, after a confirmation if the mute is
another user's. On a cluster, you need the role trawl-user-operator.

Examples:
  trawlctl tap mute north-south 2019401 --network 10.0.0.5 --duration 7d --reason 'our scanner'

  # Only count the alerts, and print the YAML for Git or for an administrator
  trawlctl tap mute north-south 2019401 --duration forever --reason 'we run no Java' --dry-run")]
pub struct MuteArgs {
    #[command(flatten)]
    pub scope: MuteScopeArgs,
    /// Why the rule is muted: one line of at most 200 characters
    #[arg(long, value_name = "TEXT")]
    pub reason: String,
    /// How long the mute lasts, such as 30m, 12h or 7d, or forever
    #[arg(long, value_name = "DURATION", default_value = crate::tap::mute::DEFAULT_DURATION)]
    pub duration: String,
    /// Replace another user's mute of this rule and these hosts without a confirmation
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub gateway: RouteArgs,
}

#[derive(Debug, Args)]
pub struct MuteScopeArgs {
    /// Name of the tap
    pub name: String,
    /// Signature ID of the rule
    #[arg(value_name = "RULE", value_parser = trawl_search::typed::rule)]
    pub rule: u32,
    /// The host or network of the mute, at either end of a flow. Default: the mute is for all hosts
    #[arg(long, value_name = "ADDRESS|CIDR", value_parser = not_blank)]
    pub network: Option<String>,
    /// Change nothing, and print the tap's new list of mutes as YAML
    #[arg(long)]
    pub dry_run: bool,
}

/// An empty variable in a script must not widen a mute to all hosts.
fn not_blank(text: &str) -> Result<String, &'static str> {
    match text.trim() {
        "" => Err("is empty; leave the flag out for all hosts"),
        text => Ok(text.into()),
    }
}
