//! Applies the sizing to captured, the kubelet and the mirror interfaces.

use crate::configuration::Configuration;
use crate::settings::Settings;
use crate::sizing::Sizing;

/// Variables of captured.
pub fn captured_environment(file: &Configuration) -> String {
    let history = &file.memory_history;
    let lines = [
        history.size_mib().map(|mib| format!("TRAWL_HISTORY={mib}Mi\n")),
        (history.seconds).map(|seconds| format!("TRAWL_HISTORY_TIME={seconds}s\n")),
        (file.captured.busy_poll_microseconds).map(|time| format!("TRAWL_BUSY_POLL={time}\n")),
    ];
    lines.into_iter().flatten().collect()
}

/// Variables of `nixos-modules/mirror-interface.sh`.
pub fn interface_environment(file: &Configuration, sizing: &Sizing) -> String {
    match (file.captured.queues, sizing.max_queues.zip(file.tap.as_ref())) {
        (Some(queues), _) => format!("QUEUES={queues}\n"),
        (None, Some((queues, tap))) => {
            let names = Vec::from_iter(tap.interfaces().map(String::as_str)).join(",");
            format!("TAP_INTERFACES={names}\nTAP_MAX_QUEUES={queues}\n")
        }
        (None, None) => String::new(),
    }
}

/// Returns the variable that continues the kubelet's `system-reserved`, or nothing when the value of the image stays.
pub fn reserve_cpu(file: &Configuration, sizing: &Sizing) -> String {
    let (Some(wanted), reserved) = (file.captured.reserved_millicores, sizing.reserved_millicores) else {
        return String::new();
    };
    if u64::from(wanted) > reserved {
        eprintln!("captured.reservedMillicores exceeds half of this machine's CPUs; reserving {reserved}");
    }
    format!("TRAWL_RESERVED_CPU=,cpu={reserved}m\n")
}

/// Raises the memory limit of captured for this boot. Returns the variable by which the kubelet reserves as much, or
/// nothing when the limit of the image stays.
pub fn raise_memory_limit(settings: &Settings, sizing: &Sizing) -> String {
    let wanted = sizing.captured_mib;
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

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::configuration::tests::embedded;
    use crate::sizing::tests::{machine, sized};

    fn variables(fields: &Value) -> String {
        let file = embedded(fields);
        let sizing = sized(machine(8, 16), &file);
        captured_environment(&file) + &reserve_cpu(&file, &sizing) + &interface_environment(&file, &sizing)
    }

    #[test]
    fn variables_are_only_those_that_the_file_names() {
        assert_eq!(variables(&json!({})), "");
        assert_eq!(
            variables(&json!({"memoryHistory": {"size": "2Gi", "seconds": 30}})),
            "TRAWL_HISTORY=2048Mi\nTRAWL_HISTORY_TIME=30s\n"
        );
        assert_eq!(
            variables(&json!({"captured": {"busyPollMicroseconds": 50, "reservedMillicores": 250}})),
            "TRAWL_BUSY_POLL=50\nTRAWL_RESERVED_CPU=,cpu=250m\n"
        );
    }

    #[test]
    fn leaves_half_of_the_cpus_to_pods() {
        assert_eq!(
            variables(&json!({"captured": {"reservedMillicores": 8000}})),
            "TRAWL_RESERVED_CPU=,cpu=4000m\n"
        );
    }

    #[test]
    fn stated_queues_replace_those_of_the_tap() {
        let tap = json!({"interface": "a", "additionalInterfaces": ["b"]});
        assert_eq!(
            variables(&json!({"tap": tap})),
            "TAP_INTERFACES=a,b\nTAP_MAX_QUEUES=2\n"
        );
        assert_eq!(
            variables(&json!({"tap": tap, "captured": {"queues": 3}})),
            "QUEUES=3\n"
        );
    }
}
