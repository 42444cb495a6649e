//! Arguments of `trawlctl mirror`.

use std::path::PathBuf;

use clap::{Subcommand, ValueHint};

use super::{ListArgs, NameArgs};

#[derive(Debug, Subcommand)]
pub enum MirrorCommand {
    /// List port mirrors
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Show one in full: spec, what the switch reports, conditions
    #[command(visible_alias = "get")]
    Describe(NameArgs),
    /// Compare what is declared with what the switch reported last, port by port
    #[command(after_help = "\
Reads the status only, so it needs no credential of the switch. To have the switch read now, change
any annotation of the PortMirror.

Exit codes: 0 equal, 1 different or not known, 2 wrong usage.

Example:
  trawlctl mirror diff lab-switch-span")]
    Diff {
        /// Name of the PortMirror
        name: String,
    },
    /// Ask a switch, read-only, whether it can do what a manifest wants
    #[command(after_help = "\
Connects from this machine, and shows the device, what it mirrors now, and the writes that applying
would cause. The Secret is taken from the files, otherwise from the cluster.

Not checked: whether the user may write, whether the pod of trawl-mirror reaches the switch, and
whether another PortMirror uses it.

Exit codes: 0 it can, 1 it cannot or did not answer, 2 wrong usage.

Examples:
  trawlctl mirror check -f portmirror.yaml
  trawlctl mirror check -f portmirror.yaml -f secret.yaml     # without a cluster")]
    Check {
        /// Manifests with PortMirrors and Secrets: a file, a directory, or - for standard input; may be repeated
        #[arg(short = 'f', long = "filename", value_name = "FILE", required = true, value_hint = ValueHint::AnyPath)]
        files: Vec<PathBuf>,
    },
}
