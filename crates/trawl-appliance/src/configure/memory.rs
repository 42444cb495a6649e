//! The memory of captured: the history that `trawl.json` asks for, and a limit that fits this machine.

use crate::configuration::site::MemoryHistory;
use crate::settings::Settings;

/// For the receive buffers of a tap with several interfaces, for the archive, and for the daemon itself.
const OVERHEAD_MIB: u64 = 512;

/// Variables of captured.
pub fn environment(history: &MemoryHistory) -> String {
    let size = history.size_mib().map(|mib| format!("TRAWL_HISTORY={mib}Mi\n"));
    let time = history
        .seconds
        .map(|seconds| format!("TRAWL_HISTORY_TIME={seconds}s\n"));
    size.into_iter().chain(time).collect()
}

/// Raises the memory limit of captured for this boot. Returns the variable by which the kubelet reserves as much, or
/// nothing when the limit of the image stays.
pub fn raise_limit(settings: &Settings, history: &MemoryHistory) -> String {
    let machine = rustix::system::sysinfo();
    let machine_mib = (machine.totalram * u64::from(machine.mem_unit)) >> 20;
    let wanted = limit_mib(machine_mib, history.size_mib());
    if settings
        .least_captured_memory_mib
        .is_none_or(|least| least >= wanted)
    {
        return String::new();
    }
    let property = format!("MemoryMax={wanted}M");
    match settings.run(
        "systemctl",
        ["set-property", "--runtime", "trawl-captured.service", &property],
    ) {
        Ok(_) => format!("TRAWL_RESERVED_MIB={wanted}\n"),
        // captured reads the limit that it has, and sizes or refuses a history by that.
        Err(error) => {
            eprintln!("cannot raise the memory limit of trawl-captured: {error:#}");
            String::new()
        }
    }
}

/// A quarter of the machine, or up to half of it for a history of a stated size. Reservations take that size once more.
fn limit_mib(machine_mib: u64, history_mib: Option<u64>) -> u64 {
    let needed = history_mib.map_or(0, |mib| 2 * mib + OVERHEAD_MIB);
    needed.clamp(machine_mib / 4, machine_mib / 2)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::configuration::tests::joining;

    #[test]
    fn limit_follows_the_machine_and_the_stated_history() {
        assert_eq!(limit_mib(32_768, None), 8192);
        assert_eq!(limit_mib(32_768, Some(256)), 8192);
        assert_eq!(limit_mib(8192, Some(1024)), 2560);
        assert_eq!(limit_mib(8192, Some(4096)), 4096);
    }

    #[test]
    fn variables_are_only_those_that_the_file_names() {
        let of = |history| environment(&joining(&json!({"memoryHistory": history})).memory_history);
        assert_eq!(of(json!({})), "");
        assert_eq!(
            of(json!({"size": "2Gi", "seconds": 30})),
            "TRAWL_HISTORY=2048Mi\nTRAWL_HISTORY_TIME=30s\n"
        );
    }
}
