//! Decides what `setup` changes. Pure: flags and facts in, changes out.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use serde::{Deserialize, Serialize};

use super::change::Change;
use super::links::Links;
use crate::cli::SetupArgs;
use crate::directory::STATE;
use crate::managed::rules_copy;

pub const SURICATA_SERVICE: &str = "suricata.service";
/// systemd ignores a setting that begins with `X-`.
const EARLIER_KEY: &str = "X-BeforeSetup=";

/// The files and the unit of one sensor.
pub struct Paths {
    name: String,
    pub unit: String,
    pub drop_in: PathBuf,
    pub output: PathBuf,
    /// The directory of `--suricata`.
    pub suricata: PathBuf,
    rules: PathBuf,
    pub rules_copy: PathBuf,
}

impl Paths {
    pub fn of(name: &str) -> Self {
        let unit = format!("trawl-standalone@{name}.service");
        let rules = PathBuf::from(format!("/etc/trawl/suricata-{name}"));
        Self {
            name: name.into(),
            drop_in: format!("/etc/systemd/system/{unit}.d/setup.conf").into(),
            unit,
            output: format!("/var/lib/trawl/{name}").into(),
            suricata: format!("/var/lib/trawl-suricata/{name}").into(),
            rules_copy: rules.join("setup.rules"),
            rules,
        }
    }
}

pub struct Machine {
    pub links: Links,
    /// `None` unless `setup` has made this sensor.
    pub earlier: Option<Earlier>,
    pub is_enabled: bool,
    pub has_rules_copy: bool,
    pub suricata: SuricataService,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SuricataService {
    Removed,
    Disabled,
    /// Enabled by its package, and without rules.
    AsPackaged,
    Configured,
}

/// What `--undo` restores. The drop-in stores this from the first `setup` on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Earlier {
    sensor_enabled: bool,
    suricata_enabled: bool,
    mirrors: Vec<EarlierLink>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct EarlierLink {
    name: String,
    up: bool,
    ipv6: bool,
}

impl Earlier {
    pub fn parse(drop_in: &str) -> Option<Self> {
        serde_json::from_str(drop_in.lines().find_map(|line| line.strip_prefix(EARLIER_KEY))?).ok()
    }
}

impl EarlierLink {
    /// An interface that has gone needs nothing, and one that the machine has begun to use stays up.
    fn restore(&self, links: &Links) -> impl Iterator<Item = Change> + use<> {
        let down =
            (!self.up && links.check_unused(&self.name).is_ok()).then(|| Change::SetDown(self.name.clone()));
        down.into_iter()
            .chain(self.ipv6.then(|| Change::EnableIpv6(self.name.clone())))
    }
}

#[derive(Debug, Default)]
pub struct Plan {
    pub changes: Vec<Change>,
    pub notes: Vec<String>,
}

/// `rules` is the content of `--rules`.
pub fn setup(
    args: &SetupArgs,
    paths: &Paths,
    machine: &Machine,
    rules: Option<Vec<u8>>,
) -> anyhow::Result<Plan> {
    let Plan {
        mut changes,
        mut notes,
    } = Plan::default();
    let mut earlier = machine.earlier.clone().unwrap_or(Earlier {
        sensor_enabled: machine.is_enabled,
        ..Earlier::default()
    });
    let is_released = |link: &mut EarlierLink| !args.mirror || !args.interfaces.contains(&link.name);
    let released = Vec::from_iter(earlier.mirrors.extract_if(.., is_released));
    if !released.is_empty() {
        changes.extend(stop(paths));
        for link in released {
            let is_shared = args.interfaces.contains(&link.name);
            changes.extend(
                EarlierLink {
                    up: link.up || is_shared,
                    ..link
                }
                .restore(&machine.links),
            );
        }
    }
    for name in &args.interfaces {
        let up = machine.links.is_up(name)?;
        if !args.mirror {
            ensure!(
                up,
                "{name} is down; set it up, or add --mirror if it only receives mirrored traffic"
            );
            continue;
        }
        machine.links.check_unused(name)?;
        notes.push(format!(
            "At each start, the service sets {name} up, disables IPv6 on it, and takes all its frames."
        ));
        if earlier.mirrors.iter().all(|link| link.name != *name) {
            let (name, ipv6) = (name.clone(), machine.links.has_ipv6(name));
            earlier.mirrors.push(EarlierLink { name, up, ipv6 });
        }
    }
    earlier.suricata_enabled |= machine.suricata == SuricataService::AsPackaged;
    let flags = flags(args, paths, &machine.links);
    changes.push(Change::Write {
        path: paths.drop_in.clone(),
        bytes: drop_in(args, &flags, &earlier, &machine.links).into(),
        purpose: format!("with the flags {flags}"),
    });
    changes.push(Change::CreateDirectory {
        path: paths.rules.clone(),
        purpose: "for your own rules",
    });
    match rules.zip(args.rules.as_ref()) {
        Some((bytes, source)) => changes.push(Change::Write {
            path: paths.rules_copy.clone(),
            bytes,
            purpose: format!("as a copy of {}", source.display()),
        }),
        None => changes.extend(
            machine
                .has_rules_copy
                .then(|| Change::Delete(paths.rules_copy.clone())),
        ),
    }
    match machine.suricata {
        SuricataService::Removed | SuricataService::Disabled => {}
        SuricataService::AsPackaged => {
            changes.push(Change::Systemctl("disable --now", SURICATA_SERVICE.into()));
        }
        SuricataService::Configured => notes.push(format!(
            "{SURICATA_SERVICE} stays enabled, because it is in use. This sensor does not read its log{}.",
            if args.mirror {
                ", and takes the packets of the mirror away from it"
            } else {
                ""
            }
        )),
    }
    changes.push(Change::ReloadSystemd);
    changes.extend(["enable", "restart"].map(|verb| Change::Systemctl(verb, paths.unit.clone())));
    if args.fetches_rules() {
        notes.push("suricata-update downloads rules now, and every six hours.".into());
    }
    notes.push(
        "The sensor stores the start of every flow, with its payload, encrypted below /var/lib/trawl.".into(),
    );
    Ok(Plan { changes, notes })
}

pub fn undo(paths: &Paths, machine: &Machine) -> anyhow::Result<Plan> {
    let earlier = machine.earlier.as_ref();
    let earlier = earlier.with_context(|| format!("setup has made no sensor on {}", paths.name))?;
    let mut changes = Vec::from(stop(paths));
    changes.extend((!earlier.sensor_enabled).then(|| Change::Systemctl("disable", paths.unit.clone())));
    changes.extend(
        earlier
            .mirrors
            .iter()
            .flat_map(|link| link.restore(&machine.links)),
    );
    changes.extend(
        (earlier.suricata_enabled && machine.suricata != SuricataService::Removed)
            .then(|| Change::Systemctl("enable --now", SURICATA_SERVICE.into())),
    );
    changes.extend(
        machine
            .has_rules_copy
            .then(|| Change::Delete(paths.rules_copy.clone())),
    );
    changes.push(Change::Delete(paths.suricata.clone()));
    let of_output = [Path::new(STATE).join("cursor.json")]
        .into_iter()
        .chain(rules_copy::FILES.map(PathBuf::from));
    changes.extend(of_output.map(|name| Change::DeleteOfService {
        directory: paths.output.clone(),
        name,
    }));
    // The drop-in is the last, so that a failed undo can be repeated.
    changes.push(Change::Delete(paths.drop_in.clone()));
    changes.extend([paths.drop_in.with_file_name(""), paths.rules.clone()].map(Change::DeleteIfEmpty));
    changes.push(Change::ReloadSystemd);
    changes.extend(
        earlier
            .sensor_enabled
            .then(|| Change::Systemctl("start", paths.unit.clone())),
    );
    Ok(Plan {
        changes,
        notes: Vec::new(),
    })
}

fn stop(paths: &Paths) -> [Change; 3] {
    [
        Change::Systemctl("stop", paths.unit.clone()),
        Change::Systemctl("stop", format!("trawl-suricata@{}.service", paths.name)),
        Change::Release(paths.output.clone()),
    ]
}

/// The flags of the service beside the flags in its unit.
fn flags(args: &SetupArgs, paths: &Paths, links: &Links) -> String {
    let mut flags = Vec::from_iter(
        args.interfaces
            .iter()
            .skip(1)
            .map(|name| format!("--interface={name}")),
    );
    flags.extend(args.mirror.then(|| "--mirror".into()));
    let home = match args.home_net.is_empty() {
        true => links.home_networks(args.mirror),
        false => args.home_net.clone(),
    };
    flags.push(format!(
        "--home-net={}",
        Vec::from_iter(home.iter().map(ToString::to_string)).join(",")
    ));
    flags.push(format!("--rules={}", paths.rules.display()));
    flags.extend(
        args.fetches_rules()
            .then(|| match args.fetch_rules.as_ref().and_then(Option::as_ref) {
                Some(url) => format!("--fetch-rules={url}"),
                None => "--fetch-rules".into(),
            }),
    );
    flags.join(" ")
}

fn drop_in(args: &SetupArgs, flags: &str, earlier: &Earlier, links: &Links) -> String {
    let (flags, earlier) = (flags.replace('%', "%%"), serde_json::json!(earlier));
    let hardware = args.interfaces.iter().filter_map(|name| links.hardware(name));
    let hardware = String::from_iter(hardware.map(|address| format!(" --hardware={address}")));
    let prepare = match args.mirror {
        true => format!(
            "ExecStartPre=+/usr/bin/trawl-standalone prepare-mirror {}{hardware}\n",
            args.interfaces.join(" ")
        ),
        false => String::new(),
    };
    format!(
        "\
# trawl-standalone setup replaces this file. Put further flags into /etc/trawl/standalone-INTERFACE.
[Unit]
Wants=trawl-suricata@%i.service
After=trawl-suricata@%i.service network.target
{EARLIER_KEY}{earlier}

[Service]
Environment=\"SETUP_OPTIONS=--suricata=/var/lib/trawl-suricata/%i --separate-supervisor {flags}\"
SupplementaryGroups=trawl-suricata
ReadWritePaths=/var/lib/trawl-suricata/%i
{prepare}"
    )
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::setup::links::tests::example;

    fn machine(suricata: SuricataService) -> Machine {
        Machine {
            links: example(),
            earlier: None,
            is_enabled: false,
            has_rules_copy: false,
            suricata,
        }
    }

    /// Also gives the machine the drop-in, and returns its text.
    fn set_up(machine: &mut Machine, flags: &str) -> anyhow::Result<(Plan, String)> {
        let args = SetupArgs::try_parse_from(["setup"].into_iter().chain(flags.split(' ')))?;
        let plan = setup(&args, &Paths::of(&args.interfaces[0]), machine, None)?;
        let text = plan.changes.iter().find_map(|change| match change {
            Change::Write { bytes, .. } => String::from_utf8(bytes.clone()).ok(),
            _ => None,
        });
        (machine.earlier, machine.is_enabled) = (Earlier::parse(text.as_ref().unwrap()), true);
        Ok((plan, text.unwrap()))
    }

    #[test]
    fn undo_restores_the_machine_from_before_the_first_setup() {
        let mut machine = machine(SuricataService::AsPackaged);
        let (_, first) = set_up(&mut machine, "-i span --mirror").unwrap();
        machine.suricata = SuricataService::Disabled;
        assert_eq!(set_up(&mut machine, "-i span --mirror").unwrap().1, first);
        let changes = undo(&Paths::of("span"), &machine).unwrap().changes;
        for change in [
            Change::Systemctl("disable", "trawl-standalone@span.service".into()),
            Change::Systemctl("enable --now", SURICATA_SERVICE.into()),
            Change::SetDown("span".into()),
            Change::EnableIpv6("span".into()),
        ] {
            assert!(changes.contains(&change), "{change}");
        }
    }

    #[test]
    fn stored_drop_in_is_read_whole() {
        let text = trawl_fixtures::stored::text("0.5.0/setup.conf");
        let line = text.lines().find_map(|line| line.strip_prefix("X-BeforeSetup="));
        let released = serde_json::from_str(line.unwrap()).unwrap();
        trawl_fixtures::stored::assert_whole(&serde_json::json!(Earlier::parse(&text)), &released);
    }

    #[tokio::test]
    async fn undo_follows_no_link_of_the_service() {
        let root = tempfile::tempdir().unwrap();
        let path = |name| root.path().join(name);
        let mut machine = machine(SuricataService::Disabled);
        set_up(&mut machine, "-i wan").unwrap();
        let paths = Paths {
            output: path("output"),
            suricata: path("suricata"),
            ..Paths::of("wan")
        };
        for directory in ["output", "suricata", "other"] {
            std::fs::create_dir(path(directory)).unwrap();
        }
        std::fs::write(path("other/cursor.json"), "").unwrap();
        for link in ["output/.state", "output/suricata.rules", "suricata/work"] {
            std::os::unix::fs::symlink(path("other"), path(link)).unwrap();
        }
        let delete_below_root = async || {
            let wanted = format!("delete {}/", root.path().display());
            for change in undo(&paths, &machine).unwrap().changes {
                if change.to_string().starts_with(&wanted) {
                    change.apply().await.unwrap();
                }
            }
        };
        delete_below_root().await;
        assert!(path("other/cursor.json").exists());
        assert!(!path("suricata").exists() && !path("output/suricata.rules").exists());

        std::fs::remove_file(path("output/.state")).unwrap();
        std::fs::rename(path("other"), path("output/.state")).unwrap();
        delete_below_root().await;
        assert!(!path("output/.state/cursor.json").exists());
    }

    #[test]
    fn undo_does_not_start_a_suricata_that_was_removed() {
        let mut machine = machine(SuricataService::AsPackaged);
        let (_, text) = set_up(&mut machine, "-i nic --mirror").unwrap();
        assert!(text.contains("prepare-mirror nic --hardware=02:00:00:00:00:07\n"));
        machine.suricata = SuricataService::Removed;
        assert!(!format!("{:?}", undo(&Paths::of("nic"), &machine).unwrap()).contains("enable --now"));
    }

    #[test]
    fn services_that_the_user_has_configured_stay_enabled() {
        let mut machine = machine(SuricataService::Configured);
        machine.is_enabled = true;
        let (plan, _) = set_up(&mut machine, "-i wan").unwrap();
        let undone = undo(&Paths::of("wan"), &machine).unwrap();
        assert!(!format!("{plan:?}{undone:?}").contains("\"disable"));
        assert!(plan.notes[0].contains("stays enabled"));
    }

    #[test]
    fn service_accepts_the_flags_of_the_drop_in() {
        let flags = "-i span -i peer --mirror --fetch-rules https://rules.example/a%20b";
        let (_, text) = set_up(&mut machine(SuricataService::Disabled), flags).unwrap();
        let (_, line) = text.split_once("SETUP_OPTIONS=").unwrap();
        let line = line
            .split('"')
            .next()
            .unwrap()
            .replace("%i", "span")
            .replace("%%", "%");
        let args =
            crate::Args::try_parse_from(format!("x -f p -i span -o o {line} --mirror").split(' ')).unwrap();
        assert_eq!(args.interfaces, ["span", "peer"]);
        assert_eq!(
            args.managed.fetch_rules,
            Some(Some("https://rules.example/a%20b".into()))
        );
        assert_eq!(args.managed.home_net.len(), 3);
    }

    #[test]
    fn unfit_interfaces_and_flags_are_refused() {
        for (flags, cause) in [
            ("-i span -i wan --mirror", "has the address"),
            ("-i span", "span is down"),
            ("-i ../wan", "letters, digits"),
            ("-i archive", "directory of trawl-captured"),
            ("-i wan --fetch-rules https://a/\"b", "must be a URL"),
            ("-i wan --home-net 10.0.0.0/33", "CIDR"),
        ] {
            let error = set_up(&mut machine(SuricataService::Disabled), flags).unwrap_err();
            assert!(error.to_string().contains(cause), "{error}");
        }
    }
}
