//! Arguments of `trawlctl connect`.

use clap::{Args, ValueHint};

use crate::login::{Fingerprint, Host};

#[derive(Debug, Args)]
#[command(after_help = "\
Runs your ssh, with your keys, agent and configuration, as root on the sensor. Adds the context
trawl-HOST to your kubeconfig and makes it the current one; --context gives it another name.
The credential is the cluster administrator's and lasts at most a year. Run this again to renew it.

Examples:
  trawlctl connect 192.0.2.5 --fingerprint SHA256:uNiVztksCsDhcc0u9e8BujQXVUpKZIDTMczCvj3tD2s
  trawlctl ui")]
pub struct ConnectArgs {
    /// Name or address of the sensor, or a Host of your SSH configuration
    #[arg(value_parser = Host::parse, value_hint = ValueHint::Hostname)]
    pub host: Host,
    /// Fingerprint of the SSH host key, as the sensor's console shows it; otherwise known_hosts decides
    #[arg(long, value_name = "SHA256:...", value_parser = Fingerprint::parse)]
    pub fingerprint: Option<Fingerprint>,
}
