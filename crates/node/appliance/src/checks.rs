//! What the facts mean: what happened, then what to do.

use std::net::IpAddr;

use trawl_control::AttachmentStatus;

use crate::boot_entries::State;
use crate::cluster::ProbeResult;
use crate::configuration::ports::PortList;
use crate::configuration::{Configuration, Mode, ranges};
use crate::facts::{self, Facts, Link};
use crate::firewall;
use crate::notes::{FIREWALL, Outcome};
use crate::settings::{Image, Settings};

mod check;
pub mod coverage;
mod sizing;
mod software;
mod upkeep;
mod workloads;

pub use check::{Check, Level};
pub use coverage::LinkMonitors;

pub const CAPTURED: &str = "captured";
pub const CLOCK: &str = "clock";
pub const DISK: &str = "disk";
pub const TAPS: &str = "taps";
pub const VERSION: &str = "version";

const ARCHIVE: &str = "archive";
const COVERAGE: &str = "coverage";
const DETECTION: &str = "detection";
const ISOLATION: &str = "isolation";
const LIMITS: &str = "limits";
const NOTIFY: &str = "notify";
const SEARCH: &str = "search";
const MIN_FREE_BYTES: u64 = 1 << 30;

pub async fn run(settings: &Settings, monitors: &mut LinkMonitors) -> Vec<Check> {
    evaluate(settings, &facts::gather(settings).await, monitors)
}

fn evaluate(settings: &Settings, facts: &Facts, monitors: &mut LinkMonitors) -> Vec<Check> {
    let (valid, image) = (
        facts
            .configuration
            .as_ref()
            .and_then(|parsed| parsed.as_ref().ok()),
        settings.image.as_ref(),
    );
    let outcomes = [
        (VERSION, image.map(|image| version(image, valid, facts))),
        (DISK, image.map(|image| disk(image, facts))),
        (
            "space",
            image.filter(|_| facts.is_state_mounted).map(|_| space(facts)),
        ),
        ("trawl.json", Some(configuration(settings, facts))),
        (
            "management",
            valid.map(|valid| management(valid, settings.mode, facts)),
        ),
        (
            "mirrors",
            (!settings.mirror_interfaces.is_empty()).then(|| mirrors(settings, valid, facts)),
        ),
        (CAPTURED, Some(captured(facts))),
        (TAPS, facts.attachments.as_deref().ok().map(capture_modes).map(Ok)),
        (
            "cluster",
            settings
                .mode
                .map(|_| cluster(valid, image.is_none() || facts.is_state_mounted, facts)),
        ),
        ("trawl", settings.is_embedded().then(|| installation(facts))),
        (
            DETECTION,
            valid
                .filter(|valid| valid.tap.is_some())
                .map(|valid| workloads::detection(valid, facts.objects.as_ref())),
        ),
        (
            COVERAGE,
            (facts.objects.as_ref().ok()).and_then(|objects| workloads::further_objects(valid, objects)),
        ),
        (
            SEARCH,
            (facts.objects.as_ref().ok())
                .filter(|_| settings.is_embedded())
                .and_then(workloads::search),
        ),
        (NOTIFY, valid.and_then(|valid| notifications(valid, facts))),
        (CLOCK, Some(upkeep::clock(facts))),
        (
            "certificate",
            (facts
                .certificate_validity
                .as_ref()
                .filter(|_| settings.mode.is_some()))
            .map(|validity| upkeep::certificates(validity, facts.now)),
        ),
        (
            FIREWALL,
            firewall::check(
                facts.firewall.as_ref(),
                valid.map_or(&PortList::default(), |valid| &valid.firewall),
            ),
        ),
        (ISOLATION, isolation(facts)),
        ("ssh", valid.and_then(|valid| ssh(valid, settings.mode, facts))),
    ];
    let check = |(name, outcome): (_, Option<Outcome>)| {
        outcome.map(|outcome| Check {
            // These roll no update back: a receiver can be down, and the isolation may have failed before the update.
            is_advisory: [NOTIFY, ISOLATION].contains(&name),
            is_idle: name == TAPS && facts.attachments.as_ref().is_ok_and(Vec::is_empty),
            ..Check::new(name, outcome)
        })
    };
    let notes = facts
        .notes
        .iter()
        .map(|(name, outcome)| (*name, Some(outcome.clone())));
    let mut checks = outcomes.into_iter().chain(notes).filter_map(check).collect();
    coverage::add_all(&mut checks, facts, monitors);
    if let Some(json) = &settings.software {
        let is_synchronized = facts.is_clock_synchronized == Ok(true);
        checks.push(software::check(json, facts.now, is_synchronized));
    }
    checks.extend(valid.and_then(|valid| sizing::check(valid, facts)));
    checks
}

fn isolation(facts: &Facts) -> Option<Outcome> {
    let problem = "found no rules of NetworkPolicies, so pods may reach any address; see journalctl -u k3s -u trawl-check-network-policies";
    facts.are_network_policies_unapplied.then(|| Err(problem.into()))
}

fn notifications(file: &Configuration, facts: &Facts) -> Option<Outcome> {
    file.notifications.as_ref()?.receivers.first()?;
    let stored = facts.objects.as_ref().ok()?.notification_state.as_ref();
    // The details have counters, and each change would print the status again.
    Some(
        match trawl_notify::State::check(stored.map(String::as_bytes), facts.now) {
            Ok(_) => Ok("no receiver is failing".into()),
            Err(_) => Err("messages may not arrive; trawlctl doctor names the cause".into()),
        },
    )
}

fn version(image: &Image, configuration: Option<&Configuration>, facts: &Facts) -> Outcome {
    let running = format!("{} {}", image.id, image.version);
    match (
        image.has_update_key(configuration),
        image.update_server(configuration),
    ) {
        (false, None) => return Ok(format!("{running}, without updates")),
        (false, Some(_)) => {
            return Err(format!(
                "{running}; it trusts no key for updates; set update.key in trawl.json"
            ));
        }
        (true, _) => {}
    }
    let entries = facts
        .boot_entries
        .as_ref()
        .map_err(|error| format!("{running}; cannot read /boot ({error}), so updates fail"))?;
    if facts.has_update_failed {
        return Err(format!(
            "{running}; the last update failed and is retried at the next scheduled time; see journalctl -u trawl-update"
        ));
    }
    let is_on_trial = entries
        .iter()
        .any(|entry| entry.version == image.version && entry.state != State::Good);
    match entries
        .iter()
        .find(|entry| entry.version != image.version)
        .map(|other| (&other.version, other.state))
    {
        _ if is_on_trial => Ok(format!("{running}, on trial")),
        Some((other, State::Bad)) => Err(format!(
            "{running}; {other} was rolled back; see journalctl -u trawl-verify-boot, and publish a higher version"
        )),
        Some((other, State::New)) if facts.has_reboot_failed => Err(format!(
            "{running}; the reboot into {other} failed; see journalctl -u trawl-reboot, and reboot"
        )),
        Some((other, State::New)) => Ok(format!("{running}; {other} starts with the next boot")),
        _ => Ok(running),
    }
}

fn disk(image: &Image, facts: &Facts) -> Outcome {
    let needed = image.min_disk_gib;
    match facts.disk_bytes.map(|bytes| bytes >> 30) {
        _ if facts.image_disks.len() > 1 => Err(format!(
            "{} each contain an image of Trawl, so the wrong partitions may be used; remove the USB stick, and reboot",
            facts.image_disks.join(" and ")
        )),
        _ if facts.has_unused_data_disk => Err(
            "a data disk is not mounted, so its captures can be neither downloaded nor deleted; name it in dataDisk, or remove it".into(),
        ),
        _ if facts.is_state_mounted => Ok("the state partition is mounted".into()),
        Some(gib) if gib < needed => Err(format!("too small: it has {gib} GiB and needs {needed} GiB, so nothing is stored; put the system on a larger one with `trawl-appliance install DISK` or the field install")),
        _ => Err("the state partition cannot be mounted, so nothing is stored; see journalctl -u trawl-state, or erase it with `trawl-appliance reset NAME`".into()),
    }
}

fn space(facts: &Facts) -> Outcome {
    if facts.data_free_bytes.is_some_and(|free| free < MIN_FREE_BYTES) {
        return Err("the data disk is nearly full or read-only; delete captures, or see journalctl -k for errors of the disk".into());
    }
    match facts.free_bytes >= MIN_FREE_BYTES {
        true => Ok("1 GiB or more is free".into()),
        false => Err(
            "/var is nearly full or read-only; delete captures, or see journalctl -k for errors of the disk"
                .into(),
        ),
    }
}

fn configuration(settings: &Settings, facts: &Facts) -> Outcome {
    let place = match settings.image {
        Some(_) if settings.accepts_usb => "trawl.json on the partition TRAWL-CONF or on a USB stick".into(),
        Some(_) => "trawl.json on the partition TRAWL-CONF".into(),
        None => settings.file.display().to_string(),
    };
    match &facts.configuration {
        None => Err(format!("not found; create {place}, and reboot")),
        Some(Err(problems)) => Err(format!(
            "invalid; correct {place}, and reboot\n{}",
            problems.join("\n")
        )),
        Some(Ok(valid)) if settings.is_embedded() && !valid.conflicts().is_empty() => Err(format!(
            "correct {place}, and reboot\n{}",
            valid.conflicts().join("\n")
        )),
        Some(Ok(valid)) => Ok(format!("this is {}", valid.name)),
    }
}

fn management(configuration: &Configuration, mode: Option<Mode>, facts: &Facts) -> Outcome {
    let (links, wanted) = (links(facts)?, &configuration.management.interface);
    let link = links
        .iter()
        .find(|link| link.matches_name_or_mac(wanted))
        .ok_or_else(|| {
            format!(
                "there is no interface {wanted}; put one of these into management.interface, and reboot{}",
                lines_of(links)
            )
        })?;
    match (&link.ifname, link.has_carrier(), link.global_addresses()) {
        (name, false, _) => Err(format!("{name} has no link; check its cable")),
        (name, _, addresses) if addresses.is_empty() => Err(format!(
            "{name} has no address yet; check the DHCP server, or set management.address"
        )),
        (name, _, addresses) => {
            let has = format!("{name} has {}", addresses.join(", "));
            match unusable(&addresses).filter(|_| mode == Some(Mode::Embedded)) {
                Some(why) => Err(format!("{has}; {why}")),
                None => Ok(has),
            }
        }
    }
}

/// Why an embedded control plane cannot work with these addresses, which may come from DHCP.
fn unusable(addresses: &[&str]) -> Option<String> {
    let parsed = Vec::from_iter(
        addresses
            .iter()
            .filter_map(|address| address.parse::<IpAddr>().ok()),
    );
    let conflict = parsed
        .iter()
        .find_map(|address| Some(format!("{address} {}", ranges::conflict(*address)?)));
    conflict.or_else(|| {
        parsed
            .iter()
            .all(IpAddr::is_ipv6)
            .then(|| ranges::ONLY_IPV6.into())
    })
}

/// `None` on a sensor without a login.
fn ssh(configuration: &Configuration, mode: Option<Mode>, facts: &Facts) -> Option<Outcome> {
    let outcome = match (&facts.host_fingerprint, mode) {
        (None, _) => Err("it has no host key yet; if this lasts, see journalctl -u sshd".into()),
        (Some(key), Some(Mode::Embedded)) => Ok(format!(
            "trawlctl connect {} --fingerprint {key}",
            configuration.public_name()
        )),
        (Some(key), _) => Ok(format!("its host key is {key}")),
    };
    (!configuration.ssh_keys.is_empty()).then_some(outcome)
}

fn mirrors(settings: &Settings, configuration: Option<&Configuration>, facts: &Facts) -> Outcome {
    let (links, patterns) = (links(facts)?, &settings.mirror_interfaces);
    let is_management = |link: &Link| {
        configuration.is_some_and(|valid| link.matches_name_or_mac(&valid.management.interface))
    };
    let is_mirror = |link: &&Link| {
        let matches = |pattern: &String| {
            pattern
                .strip_suffix('*')
                .map_or(link.ifname == *pattern, |start| link.ifname.starts_with(start))
        };
        !is_management(link) && patterns.iter().any(matches)
    };
    let is_missing = |name: &&String| !name.ends_with('*') && !links.iter().any(|link| link.ifname == **name);
    let tap = configuration.and_then(|valid| valid.tap.as_ref());
    if let Some(name) = tap
        .iter()
        .flat_map(|tap| &tap.additional_interfaces)
        .find(is_missing)
    {
        return Err(format!(
            "there is no interface {name}; put one of these into tap.additionalInterfaces, and reboot{}",
            lines_of(links.iter().filter(is_mirror))
        ));
    }
    match (
        patterns.iter().find(is_missing),
        lines_of(links.iter().filter(is_mirror)),
    ) {
        (Some(name), _) => Err(format!(
            "there is no interface {name}; put one of these into captured.mirrorInterfaces{}",
            lines_of(links)
        )),
        (_, found) if found.is_empty() => {
            Err("there is no interface besides the management interface; add a NIC for the mirror".into())
        }
        (_, found) => Ok(format!("for a NetworkTap:{found}")),
    }
}

fn captured(facts: &Facts) -> Outcome {
    match &facts.attachments {
        Ok(_) => Ok("running".into()),
        Err(error) => Err(format!("unavailable ({error}); see journalctl -u trawl-captured")),
    }
}

fn capture_modes(attachments: &[AttachmentStatus]) -> String {
    let modes = attachments.iter().map(|found| {
        let each = found
            .interfaces
            .iter()
            .map(|one| format!("{} {}", one.name, one.mode.as_str()));
        match Vec::from_iter(each).join(" + ") {
            several if !several.is_empty() => format!("{}: {several}", found.tap.name),
            _ => format!("{}: {}", found.tap.name, found.mode.as_str()),
        }
    });
    match attachments {
        [] => "none yet".into(),
        _ => Vec::from_iter(modes).join("\n"),
    }
}

fn installation(facts: &Facts) -> Outcome {
    if facts.has_install_failed {
        return Err("its manifests cannot be made; see journalctl -u trawl-install".into());
    }
    workloads::installation(facts.objects.as_ref())
}

fn cluster(configuration: Option<&Configuration>, has_state: bool, facts: &Facts) -> Outcome {
    let configuration = configuration
        .filter(|_| has_state)
        .ok_or("not started; it needs the disk and trawl.json")?;
    if let Some(unit) = facts.failed_k3s_dependency {
        return Err(format!(
            "k3s cannot start, because {unit} failed; see journalctl -u {unit}"
        ));
    }
    let (name, url) = (
        &configuration.name,
        configuration.server.as_deref().unwrap_or_default(),
    );
    let new_token = "run `k3s token create` there, put the result into the field token, and reboot";
    match (&facts.server_probe, facts.is_kubelet_healthy) {
        (Some(ProbeResult::Unreachable(why)), _) => Err(format!(
            "{url} is unreachable ({why}); check the field server, DNS, firewalls and the clock; retrying"
        )),
        (Some(ProbeResult::NotK3s), _) => Err(format!(
            "{url} is not a k3s server; correct the field server, and reboot"
        )),
        (Some(ProbeResult::OtherCluster), _) => Err(format!(
            "the token is for another cluster than {url}; {new_token}"
        )),
        (Some(ProbeResult::TokenRefused), _) => Err(format!("{url} refuses the token; {new_token}")),
        (Some(ProbeResult::Reachable), false) => Err(format!(
            "{url} is reachable, and k3s is starting; if this lasts, see journalctl -u k3s. After flashing a sensor again: kubectl delete node {name}"
        )),
        (Some(ProbeResult::Reachable), true) => Ok(format!("the kubelet runs, and {url} is reachable")),
        (None, false) => Err("k3s is starting; if this lasts, see journalctl -u k3s".into()),
        (None, true) => Ok("the kubelet runs".into()),
    }
}

fn links(facts: &Facts) -> Result<&[Link], String> {
    facts
        .links
        .as_deref()
        .map_err(|error| format!("cannot list the interfaces ({error})"))
}

fn lines_of<'a>(links: impl IntoIterator<Item = &'a Link>) -> String {
    let line = |link: &Link| {
        format!(
            "\n{:<15} {} {}",
            link.ifname,
            link.address,
            if link.has_carrier() { "link" } else { "no link" }
        )
    };
    links.into_iter().map(line).collect()
}

#[cfg(test)]
pub mod tests;
