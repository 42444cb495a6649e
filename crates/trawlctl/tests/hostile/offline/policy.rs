//! `trawlctl policy test`.

use super::*;

const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../formats/events/tests/data");

async fn dry_run(sample: &str, events: &str, args: &[&str]) -> Finished {
    let mut command = trawlctl();
    command
        .args(["policy", "test", "--events", "-", "-f"])
        .arg(samples().join(format!("capturepolicy-{sample}.yaml")))
        .args(args);
    run_with_input(command, events).await
}

fn recorded(name: &str) -> String {
    fs::read_to_string(format!("{DATA}/{name}")).expect("recorded events")
}

#[tokio::test]
async fn shows_the_filter_of_each_capture_and_the_reason_of_each_no() {
    let done = dry_run(
        "categories",
        &(recorded("eve/eve.json") + &"x".repeat(3 << 20)),
        &[],
    )
    .await;
    assert_eq!(done.code, 0, "{done:?}");
    for words in [
        "2  Created",
        "filter: host ",
        "not in categories",
        "13  Malformed",
        "20  Skipped      the alert of rule 2100527 has no IP addresses",
        "21  Malformed    longer than 1 MiB",
    ] {
        assert!(done.out.contains(words), "{words}: {}", done.out);
    }
}

#[tokio::test]
async fn replays_a_file_of_hubble() {
    let flows = recorded("hubble/synthetic.jsonl");
    let done = dry_run(
        "hubble",
        &(flows.clone() + &flows.replace("0b4e7f9c", "00000000")),
        &["-o", "json"],
    )
    .await;
    let records: Vec<Value> = done
        .out
        .lines()
        .map(|line| serde_json::from_str(line).expect("JSON"))
        .collect();
    let lines = |outcome: &str| {
        records
            .iter()
            .filter(|r| r["outcome"] == outcome)
            .map(|r| r["line"].clone())
            .collect::<Vec<_>>()
    };
    assert_eq!(
        [lines("Created"), lines("Repeated"), lines("Gap")],
        [vec![15], vec![5, 17], vec![12, 24]]
    );
}

#[tokio::test]
async fn events_of_the_other_source_are_an_error() {
    let done = dry_run("hubble", &recorded("eve/eve.json"), &[]).await;
    assert!(
        done.code == 1 && done.err.contains("no line is an event for these policies"),
        "{done:?}"
    );
}
