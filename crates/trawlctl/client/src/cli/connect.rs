//! Arguments of `trawlctl connect`.

use clap::{Args, ValueHint};

use crate::login::{Fingerprint, Host};

#[derive(Debug, Args)]
#[command(after_help = "\
Logs in to the appliance as root, using your ssh with its keys, agent and configuration. Adds the
context trawl-HOST to your kubeconfig and makes it the current one. Use --context to choose
another name. The credential is a cluster administrator's client certificate, and is valid for at
most a year. Run the command again to renew it.

Examples:
  trawlctl connect 192.0.2.5 --fingerprint SHA256:uNiVztksCsDhcc0u9e8BujQXVUpKZIDTMczCvj3tD2s
  trawlctl ui")]
pub struct ConnectArgs {
    /// Name or address of the appliance, or a Host alias from your SSH configuration
    #[arg(value_parser = Host::parse, value_hint = ValueHint::Hostname)]
    pub host: Host,
    /// Expected fingerprint of the SSH host key, as shown on the appliance's console. Default: check the key against
    /// known_hosts
    #[arg(long, value_name = "SHA256:...", value_parser = Fingerprint::parse)]
    pub fingerprint: Option<Fingerprint>,
}
