//! The CPU of captured: busy polling, and the share that the kubelet keeps from pods.

use crate::configuration::site::Captured;

/// Variables of captured.
pub fn environment(captured: &Captured) -> String {
    let line = |microseconds| format!("TRAWL_BUSY_POLL={microseconds}\n");
    captured.busy_poll_microseconds.map(line).unwrap_or_default()
}

/// Returns the variable that continues the kubelet's `system-reserved`, or nothing when the value of the image stays.
pub fn reserve(captured: &Captured) -> String {
    let cpus = std::thread::available_parallelism().map_or(1, usize::from);
    let line = |wanted| reserved_line(wanted, cpus);
    captured.reserved_millicores.map(line).unwrap_or_default()
}

/// Reserves at most half of the machine, because the kubelet and the pods do not start without CPU of their own.
fn reserved_line(wanted_millicores: u32, cpus: usize) -> String {
    let most = cpus * 500;
    let wanted = wanted_millicores as usize;
    if wanted > most {
        eprintln!("captured.reservedMillicores exceeds half of this machine's CPUs; reserving {most}");
    }
    format!("TRAWL_RESERVED_CPU=,cpu={}m\n", wanted.min(most))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::configuration::tests::joining;

    #[test]
    fn changes_only_what_the_file_names() {
        let variables = |captured| {
            let file = joining(&json!({"captured": captured}));
            environment(&file.captured) + &reserve(&file.captured)
        };
        assert_eq!(variables(json!({})), "");
        assert_eq!(
            variables(json!({"busyPollMicroseconds": 50, "reservedMillicores": 250})),
            "TRAWL_BUSY_POLL=50\nTRAWL_RESERVED_CPU=,cpu=250m\n"
        );
    }

    #[test]
    fn leaves_half_of_the_cpus_to_pods() {
        assert_eq!(reserved_line(8000, 4), "TRAWL_RESERVED_CPU=,cpu=2000m\n");
    }
}
