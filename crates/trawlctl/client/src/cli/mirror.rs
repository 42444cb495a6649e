//! Arguments of `trawlctl mirror`.

use std::path::PathBuf;

use clap::{Subcommand, ValueHint};

use super::{ListArgs, NameArgs};

#[derive(Debug, Subcommand)]
pub enum MirrorCommand {
    /// List port mirrors
    List(ListArgs),
    /// Show the spec and conditions of a port mirror, and the state that the switch reports
    Describe(NameArgs),
    /// Compare the spec of a PortMirror with the last reported state of the switch, port by port
    #[command(after_help = "\
Reads only the status of the PortMirror, so it needs no credentials for the switch. To make Trawl
read the switch again now, change any annotation of the PortMirror.

Exit codes: 0 no differences, 1 differences or unknown state, 2 wrong usage.

Example:
  trawlctl mirror diff lab-switch-span")]
    Diff {
        /// Name of the PortMirror
        name: String,
    },
    /// Check whether a switch supports a PortMirror manifest, without changing the switch
    #[command(after_help = "\
Connects to the switch from this machine. Shows the device, its current mirror settings, and the
changes that applying the manifest would make. The Secret with the credentials is taken from the
files, or else from the cluster.

It does not check whether the switch account has write access, whether the trawl-mirror pod can
reach the switch, or whether another PortMirror owns the switch.

Exit codes: 0 supported, 1 not supported or no answer from the switch, 2 wrong usage.

Examples:
  trawlctl mirror check -f portmirror.yaml
  trawlctl mirror check -f portmirror.yaml -f secret.yaml     # without a cluster")]
    Check {
        /// File or directory with PortMirrors and their Secrets, or - for standard input; may be repeated
        #[arg(short = 'f', long = "filename", value_name = "FILE", required = true, value_hint = ValueHint::AnyPath)]
        files: Vec<PathBuf>,
    },
}
