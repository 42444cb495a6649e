//! `trawlctl hunt --file`, with a real Suricata.

use trawl_testbed::incidents::{self, SETTERS};

use super::analyze::{Desk, capture_of, expect};

fn desk() -> (Desk, Vec<incidents::Incident>) {
    let all = incidents::all();
    let frames = [0, 2, 6]
        .into_iter()
        .flat_map(|place| all[place].conversation.frames.clone());
    (
        Desk::new(&capture_of(frames.map(|(_, frame)| frame), 65_535), &all[2].rule),
        all,
    )
}

#[tokio::test]
async fn rules_run_over_a_file_and_those_that_do_not_load_fail_the_command() {
    let (desk, all) = desk();
    let done = desk.ask("hunt --rules a.rules --file x.pcapng").await;
    expect(
        &done,
        0,
        &["10.9.0.4:10003", "incident 3", "ran 1 rule over 22 packets"],
    );
    desk.write(
        "b.rules",
        format!(
            "{SETTERS}  {}alert ip any any -> any any (filestore; sid:5;)",
            all[6].rule
        ),
    );
    let done = desk.ask("hunt --rules b.rules --file x.pcapng").await;
    expect(
        &done,
        1,
        &[
            "incident 7",
            "did not load line 6, sid 5: a hunt refuses filestore",
        ],
    );
    let done = desk
        .ask("hunt --rules a.rules --file x.pcapng --until 2001-01-01")
        .await;
    expect(&done, 1, &["no packet of this period"]);
    expect(&desk.ask("hunt --file x.pcapng").await, 2, &["--indicators"]);
    expect(
        &desk.ask("hunt --rules - --indicators -").await,
        2,
        &["standard input"],
    );
}

#[tokio::test]
async fn indicators_are_found_in_a_file_however_the_list_is_saved() {
    let (desk, _) = desk();
    let list = format!(
        "bad-one[.]example\r\n203.0.113.9\r\nwww.example.org/gate.php\r\n{}\r\n1.2.3",
        "t13d1516h2_8daaf6152771_e5627efa2ab1"
    );
    let utf16 = format!("\u{feff}{list}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect::<Vec<_>>();
    for saved in [list.into_bytes(), utf16] {
        desk.write("list.txt", saved);
        let done = desk
            .ask("hunt --indicators list.txt --file x.pcapng --suricata suricata")
            .await;
        let phrases = [
            "for 4 indicators",
            "not used, no indicator: line 5",
            "no searched record has a JA4",
        ];
        expect(&done, 0, &phrases);
        let hosts = done.out.lines().skip(1).filter_map(|row| row.rsplit(' ').next());
        assert_eq!(
            Vec::from_iter(hosts),
            ["10.9.0.2", "10.9.0.2", "10.9.0.4"],
            "{}",
            done.out
        );
    }
    expect(
        &desk.ask("hunt --indicators x.pcapng --file x.pcapng").await,
        2,
        &["is not text"],
    );
}

#[tokio::test]
async fn hunt_in_a_file_says_once_what_suricata_ran() {
    let (desk, _) = desk();
    desk.write("list.txt", "203.0.113.9");
    for cache in ["empty", "filled"] {
        let done = desk
            .ask("hunt --indicators list.txt --file x.pcapng --suricata suricata")
            .await;
        assert_eq!(
            done.err.matches("over 22 packets").count(),
            1,
            "{cache}: {done:?}"
        );
    }
}
