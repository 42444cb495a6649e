//! Measures the machine.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, thread};

use super::Machine;
use crate::configuration::site::StarterTap;
use crate::files;
use crate::settings::Settings;

/// udev may still be loading the driver of a NIC.
const NIC_TIMEOUT: Duration = Duration::from_secs(10);

/// A NIC of the starter tap, as it is now.
#[derive(Clone, Copy, Debug)]
pub struct Nic {
    /// `None` without a link, and for most virtual NICs.
    pub link_mbps: Option<u64>,
    pub queues: u64,
}

pub fn measure(settings: &Settings, tap: Option<&StarterTap>) -> Machine {
    let (system, deadline) = (rustix::system::sysinfo(), Instant::now() + NIC_TIMEOUT);
    // No link is up this early, but a NIC knows which speeds it supports.
    let nic_mbps = |name: &String| {
        while !sysfs(name).exists() && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(100));
        }
        highest_supported_mbps(&settings.run("ethtool", [name]).ok()?)
    };
    Machine {
        cpus: thread::available_parallelism().map_or(1, |cpus| cpus.get() as u64),
        memory_mib: (system.totalram * u64::from(system.mem_unit)) >> 20,
        nic_mbps: tap.and_then(|tap| tap.interfaces().map(nic_mbps).sum()),
    }
}

/// `None` if there is no such NIC.
pub fn nic(name: &str) -> Option<Nic> {
    let queues = files::entries(&sysfs(name).join("queues")).ok()?;
    let names = queues.iter().filter_map(|queue| queue.file_name()?.to_str());
    let queues = names.filter(|name| name.starts_with("rx-")).count() as u64;
    let speed = fs::read_to_string(sysfs(name).join("speed")).unwrap_or_default();
    (queues > 0).then(|| Nic {
        link_mbps: speed.trim().parse().ok().filter(|mbps| *mbps > 0),
        queues,
    })
}

fn sysfs(name: &str) -> PathBuf {
    Path::new("/sys/class/net").join(name)
}

/// Reads the output of `ethtool NAME`.
fn highest_supported_mbps(report: &str) -> Option<u64> {
    let modes = report.split_once("Supported link modes:")?.1.split(':').next()?;
    let speed = |mode: &str| mode.split_once("base")?.0.parse::<u32>().ok();
    modes.split_whitespace().filter_map(speed).max().map(u64::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn speed_of_a_nic_is_known_without_a_link() {
        let of = |modes| {
            highest_supported_mbps(&format!(
                "Settings for a:\n\tSupported link modes:   {modes}\n\tSupported pause frame use: No\n\
                 \tLink partner advertised link modes:  25000baseCR/Full\n\tSpeed: Unknown!\n"
            ))
        };
        assert_eq!(
            of("100baseT/Half 100baseT/Full\n\t  10000baseT/Full\n\t  2500baseT/Full"),
            Some(10_000)
        );
        assert_eq!(of("Not reported"), None);
    }
}
