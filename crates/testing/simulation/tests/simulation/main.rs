//! Drives the flow table, the histories, the archive, the export and the verdict on a virtual clock.
//!
//! `generate` makes a `scenario` from a seed, `run` plays it to the `sensor`, and the `oracle` judges each file. Only
//! `sensor` and `export` use the logic of the product.

mod cases;
mod conversation;
mod export;
mod generate;
mod intrusion;
mod oracle;
mod overload;
mod run;
mod scenario;
mod sensor;
mod shunt;
mod wire;
mod year;

use std::time::{Duration, Instant};

fn variable(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} must be a number")))
}

#[test]
fn no_seed_makes_a_file_claim_more_than_was_recorded() {
    let first = variable("TRAWL_SIMULATION_SEED").unwrap_or(0);
    let end = Instant::now() + Duration::from_secs(variable("TRAWL_SIMULATION_SECONDS").unwrap_or(60));
    let (mut seed, mut files, mut with_room) = (first, 0, 0);
    while seed == first || Instant::now() < end {
        let again = format!("TRAWL_SIMULATION_SEED={seed} TRAWL_SIMULATION_SECONDS=0");
        let report =
            std::panic::catch_unwind(|| run::run(&generate::scenario(seed, seed % 2 == 1))).expect(&again);
        assert!(
            report.violations.is_empty(),
            "{again}\n{}",
            report.violations.join("\n\n")
        );
        (seed, files, with_room) = (seed + 1, files + report.files.len(), with_room + report.with_room);
    }
    println!("seeds {first}..{seed}: {files} files, of which {with_room} had room for everything");
    assert!(seed - first < 20 || (files / 10..files).contains(&with_room));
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
