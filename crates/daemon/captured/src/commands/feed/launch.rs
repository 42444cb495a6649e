//! Starts the program without privileges, and gives a Suricata the files that it needs for that.

use std::os::unix::fs::chown;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, bail};
use rustix::process::{Pid, Signal, geteuid, kill_process};
use tokio::process::Child;
use trawl_account::Account;
use trawl_feed::suricata;

use super::CHECK_INTERVAL;
use super::log_directory::LogDirectory;
use super::rule_copy::RuleCopy;
use crate::cli::feed::FeedArgs;
use crate::cli::user::NO_HOME;
use crate::output::{message, warning};

/// Has a log directory for each interface.
const LOGS: &str = "/var/log/trawl";

pub(super) struct Launch {
    command: tokio::process::Command,
    account: Account,
    log: Option<LogDirectory>,
    rules: Option<RuleCopy>,
}

impl Launch {
    /// `directory` is private, has the `socket` of the relay, and becomes the program's own.
    pub fn prepare(args: &FeedArgs, directory: &Path, socket: &Path) -> anyhow::Result<Self> {
        let account = args
            .user
            .as_ref()
            .map_or_else(Account::unprivileged, |user| user.account);
        if let Some(closed) = account.closed_ancestor(directory) {
            bail!(
                "the program's user {} may not enter {}; set TMPDIR to a directory that it may enter, such as /tmp",
                account.uid,
                closed.display()
            );
        }
        let library = trawl_feed::install_library(directory).context("cannot write the library")?;
        let mut command = Command::new(&args.program[0]);
        command.envs(trawl_feed::environment(&library, socket));
        let is_other_user = account.uid != geteuid().as_raw();
        if args.user.is_some() || is_other_user {
            command.env("HOME", args.user.as_ref().map_or(NO_HOME, |user| &user.home));
        }
        account.confine(&mut command);
        trawl_feed::end_with_parent(&mut command);
        let mut launch = Self {
            command: command.into(),
            account,
            log: None,
            rules: None,
        };
        if trawl_feed::is_suricata(&args.program) && suricata::log_directory(&args.program).is_none() {
            launch.add_log(args, directory)?;
        }
        launch.command.args(&args.program[1..]);
        // After the user's own --include, which may name the original directory.
        if is_other_user && trawl_feed::is_suricata(&args.program) {
            launch.add_rules(args)?;
        }
        chown(directory, Some(account.uid), Some(account.gid))
            .context("another user for the program needs root")?;
        Ok(launch)
    }

    /// Limits the outputs to alerts and statistics, and what `trawl-standalone` stores. The user's own `--set` follows, and so takes precedence.
    ///
    /// Also moves the command socket and the PID file, which every Suricata of the machine would share.
    fn add_log(&mut self, args: &FeedArgs, directory: &Path) -> anyhow::Result<()> {
        let settings = suricata::settings(&args.program[0], &args.program[1..])
            .with_context(|| format!("cannot read the settings of {}", args.program[0].display()))?;
        self.command.args(suricata::private_log_arguments(
            &settings,
            !args.no_logged_payload,
            args.private_log.is_some(),
        ));
        let interfaces = Vec::from_iter(args.interface.iter().map(ToString::to_string)).join("+");
        let path = args
            .private_log
            .clone()
            .unwrap_or_else(|| Path::new(LOGS).join(interfaces));
        let log = LogDirectory::open(&path, self.account)
            .with_context(|| format!("cannot use {} for the logs of Suricata", path.display()))?;
        message!("Suricata logs to {}", path.display());
        let (logs, directory) = (log.path(), std::path::absolute(directory)?);
        let file = directory.join("private-log.yaml");
        let include = suricata::write_include(&file, &suricata::private_log_settings());
        self.command
            .arg(include.with_context(|| format!("cannot write {}", file.display()))?);
        self.command.arg("-l").arg(&logs).args([
            format!("--set=unix-command.filename={}/command.socket", logs.display()),
            format!("--set=pid-file={}/suricata.pid", directory.display()),
        ]);
        self.log = Some(log);
        Ok(())
    }

    fn add_rules(&mut self, args: &FeedArgs) -> anyhow::Result<()> {
        // Suricata itself will say what is wrong with its configuration.
        let settings = suricata::settings(&args.program[0], &args.program[1..]).unwrap_or_default();
        if let Some(source) = settings.get("default-rule-path").map(PathBuf::from) {
            self.rules = RuleCopy::if_needed(&source, self.account)
                .with_context(|| format!("cannot copy the rules of {}", source.display()))?;
        }
        self.command.args(self.rules.as_ref().map(RuleCopy::argument));
        Ok(())
    }

    pub fn start(&mut self) -> anyhow::Result<Child> {
        if let Some(log) = &self.log {
            log.inherit()?;
        }
        self.command.spawn().with_context(|| {
            let program = self.command.as_std().get_program();
            format!("cannot start {} as user {}", program.display(), self.account.uid)
        })
    }

    /// Rotates the logs and updates the rules, until it is dropped.
    pub async fn maintain(&mut self, process: Option<Pid>) {
        let mut last_failures = [None, None];
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let reopen = || {
                let _ = process.map(|process| kill_process(process, Signal::HUP));
            };
            let rotated = self
                .log
                .as_ref()
                .map(|log| log.rotate(reopen).context("cannot rotate the logs of Suricata"));
            let copied = self
                .rules
                .as_mut()
                .map(|rules| rules.update().context("cannot copy the new rules for Suricata"));
            let failures = [rotated, copied].map(|result| Some(format!("{:#}", result?.err()?)));
            for failure in failures
                .iter()
                .filter(|failure| !last_failures.contains(*failure))
                .flatten()
            {
                warning!("{failure}");
            }
            last_failures = failures;
        }
    }
}
