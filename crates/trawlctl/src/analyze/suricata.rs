//! Runs the Suricata of this machine.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Read, Seek};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown, lchown};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::fs::{Mode, OFlags};
use serde_json::json;
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::no_temporary_file;
use super::settings::{EVE, FILE_ARGUMENTS, Settings};
use trawl_account::Account;
use trawl_analyzer::replay::messages::Messages;
use trawl_analyzer::replay::settings::ARGUMENTS;
use trawl_client::Failure;
use trawl_client::progress::Meter;
use trawl_client::search::describe::visible;

pub const RULES_HINT: &str = "give --rules FILE, or fetch rules for this machine with suricata-update";
const INSTALL_HINT: &str = "install Suricata 7 or newer, or name it with --suricata PROGRAM";
const MIN_VERSION: u32 = 7;
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

pub struct Suricata {
    program: PathBuf,
    pub version: String,
}

/// What Suricata wrote. The file has no name any more.
pub struct Run {
    pub eve: File,
    pub messages: Messages,
}

/// The configuration of this machine's Suricata, as `--dump-config` prints it.
pub struct Configuration(String);

impl Configuration {
    pub fn rule_files(&self) -> Result<Vec<PathBuf>, Failure> {
        let (_, directory) = self
            .settings()
            .find(|(key, _)| *key == "default-rule-path")
            .unwrap_or_default();
        let files = self.settings().filter(|(key, _)| key.starts_with("rule-files."));
        let files: Vec<PathBuf> = files.map(|(_, file)| Path::new(directory).join(file)).collect();
        match files.is_empty() {
            true => Err(Failure::usage(
                "the configuration of this machine's Suricata cannot be read, or names no rules",
            )
            .hint(RULES_HINT)),
            false => Ok(files),
        }
    }

    /// The groups of addresses and ports that rules name, as lines of YAML.
    pub fn variables(&self) -> String {
        let variables = self
            .settings()
            .filter(|(key, value)| key.starts_with("vars.") && *value != "(null)");
        variables
            .map(|(key, value)| format!("{}: {}\n", json!(key), json!(value)))
            .collect()
    }

    fn settings(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.lines().filter_map(|line| line.split_once(" = "))
    }
}

impl Suricata {
    pub fn find(program: Option<&Path>) -> Result<Self, Failure> {
        let program = program.unwrap_or(Path::new("suricata"));
        let refuse = |cause: &str| {
            Failure::usage(visible(&format!("cannot run {}: {cause}", program.display()))).hint(INSTALL_HINT)
        };
        // It will run in another directory.
        let program = match program.components().count() {
            1 => program.to_owned(),
            _ => std::path::absolute(program).map_err(|error| refuse(&error.to_string()))?,
        };
        let banner = printed(&program, "-V").map_err(|error| match error.kind() {
            ErrorKind::NotFound => refuse("it is not installed"),
            _ => refuse(&error.to_string()),
        })?;
        let version = banner
            .split_once("Suricata version ")
            .and_then(|(_, rest)| rest.split_whitespace().next());
        let version = version
            .ok_or_else(|| refuse("-V prints no version of Suricata"))?
            .to_owned();
        match version.split('.').next().and_then(|major| major.parse().ok()) {
            Some(MIN_VERSION..) => Ok(Self { program, version }),
            _ => Err(refuse(&format!("it is version {version}"))),
        }
    }

    /// Empty if it cannot be read.
    pub fn configuration(&self) -> Configuration {
        Configuration(printed(&self.program, "--dump-config").unwrap_or_default())
    }

    /// Runs Suricata over a capture, without privileges and in a private directory. Both are gone when this returns.
    pub async fn run(
        &self,
        settings: &Settings<'_>,
        pcap: File,
        interrupts: &mut Interrupts,
    ) -> Result<Run, Failure> {
        // Suricata inherits it, and writes payload into its log and into extracted files.
        rustix::process::umask(Mode::RWXG | Mode::RWXO);
        let mut builder = tempfile::Builder::new();
        builder
            .prefix("trawlctl-analyze-")
            .permissions(Permissions::from_mode(0o700));
        let directory = builder.tempdir().map_err(no_temporary_file)?;
        settings.write(directory.path()).map_err(no_temporary_file)?;
        let mut console = tempfile::tempfile().map_err(no_temporary_file)?;
        let fail = |error: io::Error| Failure::new(format!("cannot run Suricata: {error}"));
        let account = Account::unprivileged();
        if account.uid == 0 {
            return Err(Failure::new(
                "Suricata must not parse traffic as root; run this without sudo",
            ));
        }
        // Suricata opens its standard input again by name, which checks the permissions of the file.
        fchown(&pcap, Some(account.uid), None).map_err(fail)?;
        hand_over(directory.path(), account).map_err(fail)?;
        let input = pcap.metadata().map_err(fail)?;
        let mut command = Command::new(&self.program);
        account.confine(&mut command);
        let mut child = tokio::process::Command::from(command)
            .args(FILE_ARGUMENTS)
            .args(ARGUMENTS)
            .current_dir(directory.path())
            .kill_on_drop(true)
            .stdin(pcap)
            .stdout(console.try_clone().map_err(fail)?)
            .stderr(console.try_clone().map_err(fail)?)
            .spawn()
            .map_err(fail)?;
        let (process, meter) = (child.id(), Meter::new("analyzing", input.len()));
        let ended = async {
            let mut read = 0;
            loop {
                if let Ok(status) = tokio::time::timeout(PROGRESS_INTERVAL, child.wait()).await {
                    return status;
                }
                read = read.max(process.and_then(|id| position_in(input.ino(), id)).unwrap_or(0));
                meter.set_position(read);
            }
        };
        let status = match interrupts.guard(ended).await {
            Ok(status) => status.map_err(fail)?,
            Err(interrupted) => return child.kill().await.map_err(fail).and(Err(interrupted)),
        };
        let mut text = Vec::new();
        console
            .rewind()
            .and_then(|()| console.read_to_end(&mut text))
            .map_err(fail)?;
        let messages = Messages::parse(&String::from_utf8_lossy(&text));
        let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        match rustix::fs::open(directory.path().join(EVE), flags, Mode::empty()).map(File::from) {
            Ok(eve) if status.success() => Ok(Run { eve, messages }),
            _ => {
                let failure = Failure::new(format!("Suricata ended without a result ({status})"));
                let causes = Vec::from_iter(messages.last_errors().iter().map(|line| visible(line)));
                Err(if causes.is_empty() {
                    failure
                } else {
                    failure.hint(causes.join("\n"))
                })
            }
        }
    }
}

/// How far a process has read a file. Only Linux tells.
fn position_in(inode: u64, process: u32) -> Option<u64> {
    let descriptors = fs::read_dir(format!("/proc/{process}/fdinfo")).ok()?;
    let positions = descriptors.filter_map(|descriptor| {
        let info = fs::read_to_string(descriptor.ok()?.path()).ok()?;
        let field = |name| {
            info.lines()
                .find_map(|line| line.strip_prefix(name)?.trim().parse::<u64>().ok())
        };
        field("pos:").filter(|_| field("ino:") == Some(inode))
    });
    positions.max()
}

/// Gives a directory to the account after its content, so that the account cannot interfere.
fn hand_over(path: &Path, account: Account) -> io::Result<()> {
    if path.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| hand_over(&entry?.path(), account))?;
    }
    lchown(path, Some(account.uid), None)
}

fn printed(program: &Path, argument: &str) -> io::Result<String> {
    let output = Command::new(program)
        .arg(argument)
        .stdin(Stdio::null())
        .output()?;
    Ok(String::from_utf8_lossy(&output.stdout).into())
}

/// The signals that would end the process before it has stopped Suricata and removed its files.
pub struct Interrupts(Vec<Signal>);

impl Interrupts {
    pub fn listen() -> Result<Self, Failure> {
        let kinds = [
            SignalKind::interrupt(),
            SignalKind::terminate(),
            SignalKind::hangup(),
            SignalKind::quit(),
        ];
        let signals = kinds.into_iter().map(signal).collect::<Result<_, _>>();
        signals
            .map(Self)
            .map_err(|error| Failure::new(format!("cannot handle signals: {error}")))
    }

    /// Waits for `work`, or fails at a signal.
    pub async fn guard<T>(&mut self, work: impl Future<Output = T>) -> Result<T, Failure> {
        let signals = futures::future::select_all(self.0.iter_mut().map(|signal| Box::pin(signal.recv())));
        tokio::select! {
            // Ctrl-C also reaches Suricata, which then ends as if it were done.
            biased;
            _ = signals => Err(Failure::new("interrupted")),
            result = work => Ok(result),
        }
    }
}
