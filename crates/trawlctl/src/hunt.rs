//! `trawlctl hunt`: chooses between the sensors and `--file`.

pub mod file;

use std::path::PathBuf;

use trawl_client::Failure;
use trawl_client::cli::{ClusterArgs, HuntArgs};
use trawl_client::hunt::list::List;
use trawl_client::hunt::{Summary, command};

use crate::import::{self, Notes};
use file::FileHunter;

/// Fails unless all was searched.
pub async fn run(cluster_args: &ClusterArgs, mut args: HuntArgs) -> Result<(), Failure> {
    let is_standard_input = |path: &&PathBuf| path.as_os_str() == "-";
    let paths = (args.indicators.iter().chain(&args.file.path)).chain(&args.file.import.suricata.rules);
    if paths.filter(is_standard_input).count() > 1 {
        return Err(Failure::usage("only one of the files can be the standard input"));
    }
    let rules = match &std::mem::take(&mut args.file.import.suricata.rules)[..] {
        [] => None,
        [path] if !path.is_dir() => Some(command::read_file(path)?),
        _ => {
            return Err(Failure::usage("a hunt takes one file of rules")
                .hint("join several with cat *.rules | trawlctl hunt --rules -"));
        }
    };
    let list = args
        .indicators
        .as_deref()
        .map(|path| List::parse(&command::read_file(path)?));
    let (list, mut problems) = (list.transpose()?, Vec::new());
    if args.file.path.is_none() && args.file.import.is_given() {
        return Err(Failure::usage(
            "--home-net, --external-net, --suricata and --suricata-config apply only to --file",
        )
        .hint("leave them out; a sensor hunts with the settings of its tap"));
    }
    // The rules come first, because a search of files makes every signal end the process at once.
    if let Some(rules) = rules {
        problems = match &args.file.path {
            None => command::rules(cluster_args, &args, &args.scope().with_rules(rules, None)?).await?,
            Some(path) => {
                args.file.tunnel_ports.configure();
                let hunter = FileHunter::new(cluster_args, path, &args.file.import);
                command::print_rules(&args, &hunter.hunt(args.scope(), rules).await?)?
            }
        };
    }
    if let Some(list) = &list {
        let hunt = async |files: Option<&_>| command::indicators(cluster_args, &args, list, files).await;
        problems.extend(import::with_files_and_notes(cluster_args, &args.file, Notes::InAnswer, hunt).await?);
    }
    Summary::failure(&problems).map_or(Ok(()), Err)
}
