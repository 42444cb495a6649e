//! Values as people type them, on the records of a real Suricata.

use trawl_testbed::command::isolated;

use super::*;

#[tokio::test]
async fn pasted_values_prefixes_and_times_of_day_find_their_records() {
    let desk = Desk::of_exploit();
    let alerts = desk.records(&format!("alerts --file x.pcapng {RULES}")).await;
    let prefix = &alerts[0]["id"].as_str().unwrap()[..6];
    for (line, code, found) in [
        (
            "search --name hxxp://a[.]example/x",
            0,
            &["GET a.example/exploit", "with a name in a.example, of all time"][..],
        ),
        ("search --url hxxp://*.example/exp", 0, &["GET a.example/exploit"]),
        (
            "alerts --address 198.51.100[.]1:80, --port 70-90",
            0,
            &["LOCAL new exploit"],
        ),
        ("alerts --address 198.51.100.1:10000", 0, &["No record matches"]),
        (
            "alerts --since 22:13 --until 2023-11-14",
            0,
            &[
                "LOCAL new exploit",
                "from 2023-11-14T22:13:00Z to 2023-11-15T00:00:00Z",
            ],
        ),
        (&format!("search --id {prefix}"), 0, &["LOCAL new exploit"]),
        (
            &format!("timeline {prefix}"),
            0,
            &["198.51.100.1   a.example (HTTP)"],
        ),
        (
            "timeline --address 10.0.0[.]1 --at 22:10",
            0,
            &["from 2023-11-14T22:00:00Z", "LOCAL new exploit"],
        ),
        ("search --type dns --rule 7", 2, &["only alerts have a rule"]),
        ("search --tap office", 2, &["no tap has this name"]),
    ] {
        expect(
            &desk.ask(&format!("{line} --file x.pcapng {RULES}")).await,
            code,
            found,
        );
    }
}

#[tokio::test]
async fn tables_fit_a_terminal_of_120_columns() {
    let message = "LOCAL a message that is as long as those of the public rule sets, and longer than a line has room for, to its end";
    let desk = Desk::new(
        &capture(&conversation()),
        &RULE.replace("LOCAL new exploit", message),
    );
    desk.records(&format!("alerts --file x.pcapng {RULES}")).await;
    for line in ["alerts", "alerts --by-rule", "timeline --address 10.0.0.1"] {
        let typed = format!("stty cols 120; \"$0\" {line} --file x.pcapng {RULES} 2>/dev/null");
        let mut terminal = isolated("script");
        terminal.args([
            "-qec",
            &typed.replace("$0", env!("CARGO_BIN_EXE_trawlctl")),
            "/dev/null",
        ]);
        terminal
            .current_dir(desk.path(""))
            .env("HOME", desk.path(""))
            .env_remove("XDG_CACHE_HOME");
        let done = run(terminal).await;
        expect(&done, 0, &["LOCAL a message", "end"]);
        assert!(
            done.out
                .lines()
                .all(|line| line.trim_end().chars().count() <= 120),
            "{}",
            done.out
        );
    }
}
