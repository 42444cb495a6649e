//! Drives the flow table, the histories, captures, the archive, the export and the verdict on a virtual clock.
//!
//! `generate` makes a `scenario` from a seed, `run` plays the scenario to the `sensor`, and `oracle` and `capture_oracle` judge
//! each file. Only `sensor`, `capture` and `export` use the logic of the product.

mod adversary;
mod capture;
mod capture_oracle;
mod cases;
mod conversation;
mod export;
mod generate;
mod intrusion;
mod kernel_cut;
mod listing;
mod oracle;
mod overload;
mod run;
mod scenario;
mod scheduler;
mod sensor;
mod shunt;
mod wire;
mod year;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// The least number of seeds in a run that does not repeat one seed. From seed 0, these have each kind of capture.
const MIN_SEEDS: u64 = 24;

fn variable(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} must be a number")))
}

#[test]
fn no_seed_makes_a_file_claim_more_than_was_recorded() {
    let first = variable("TRAWL_SIMULATION_SEED").unwrap_or(0);
    let directory = std::env::var_os("TRAWL_SIMULATION_FILES").map(PathBuf::from);
    let (min_seeds, seconds) = match variable("TRAWL_SIMULATION_SECONDS") {
        Some(0) => (1, 0),
        _ if directory.is_some() => (variable("TRAWL_SIMULATION_SEEDS").unwrap_or(60), 0),
        seconds => (MIN_SEEDS, seconds.unwrap_or(60)),
    };
    let end = Instant::now() + Duration::from_secs(seconds);
    let (mut seed, mut files, mut with_room, mut violations) = (first, 0, 0, vec![]);
    let mut kinds = BTreeMap::from_iter(
        capture_oracle::KINDS
            .iter()
            .chain([&run::EXPIRED])
            .map(|kind| (*kind, 0)),
    );
    while seed < first + min_seeds || (Instant::now() < end && violations.is_empty()) {
        let again = format!("TRAWL_SIMULATION_SEED={seed} TRAWL_SIMULATION_SECONDS=0");
        let report = std::panic::catch_unwind(|| run::run(&generate::full_scenario(seed))).expect(&again);
        if let Some(directory) = &directory {
            listing::write(&directory.join(seed.to_string()), &report);
        }
        violations.extend(
            report
                .violations
                .iter()
                .map(|violation| format!("{again}\n{violation}")),
        );
        for kind in &report.kinds {
            *kinds.get_mut(kind).unwrap() += 1;
        }
        (seed, files, with_room) = (seed + 1, files + report.files.len(), with_room + report.with_room);
    }
    println!(
        "seeds {first}..{seed}: {files} flows, of which {with_room} had room for everything; {kinds:#?}"
    );
    assert!(violations.is_empty(), "{}", violations.join("\n\n"));
    if seed - first >= if first == 0 { MIN_SEEDS } else { 4 * MIN_SEEDS } {
        assert!((files / 10..files).contains(&with_room));
        assert!(
            kinds.values().all(|count| *count > 0),
            "a kind of capture never occurred"
        );
    }
}

#[test]
fn one_seed_always_gives_the_same_files() {
    let [first, second] = [(); 2].map(|()| listing::listings(&run::run(&generate::full_scenario(15))));
    assert_eq!(first.len(), second.len());
    for (first, second) in first.iter().zip(&second) {
        assert_eq!(first, second);
    }
}

#[test]
fn seeds_with_rare_cases_hold() {
    let without_disk = [
        1292, 1341, 1409, 1411, 1489, 1604, 1644, 1_000_320, 1_000_660, 2_000_678, 2_000_540, 2_000_560,
        4_000_114, 4_000_160, 4_000_304, 4_000_692, 6_000_516, 9_500_207,
    ];
    for (seed, has_disk) in without_disk
        .map(|seed| (seed, false))
        .into_iter()
        .chain([(7_000_311, true)])
    {
        assert_eq!(
            run::run(&generate::scenario(seed, has_disk)).violations,
            [""; 0],
            "seed {seed}"
        );
    }
}
