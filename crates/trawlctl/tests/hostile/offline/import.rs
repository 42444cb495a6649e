//! `alerts`, `search`, `timeline` and `ui` on files, with the real Suricata.

mod typed;

use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

use anyhow::Result;
use trawl_client::handover::{self, Part};
use trawl_fixtures::capture::{manifest, signed_json};
use trawl_fixtures::process::KillOnDrop;
use trawl_fixtures::wait::until_some;
use trawl_search::filter::Id;
use trawl_testbed::ui::TestUi;
use trawl_traffic::conversation::{Connection, Side, ethernet};

use super::analyze::{Desk, RULE, capture, conversation, expect};
use super::view::{START, block, head, packet};
use super::*;

const EVE: &str = include_str!("../../../../formats/events/tests/data/eve/suricata7-web.json");
const RULES: &str = "--rules a.rules";
const NO_SURICATA: &str = "only connections were looked for";

impl Desk {
    fn of_exploit() -> Self {
        Self::new(&capture(&conversation()), RULE)
    }

    /// The command finds the installed Suricata only if the line has `--rules` or `--suricata`.
    fn command(&self, line: &str) -> Command {
        let mut command = trawlctl();
        command.current_dir(self.path("")).args(line.split(' '));
        command.env("TMPDIR", self.path("tmp")).env("HOME", self.path(""));
        command.env_remove("XDG_CACHE_HOME");
        if !line.contains("--rules") && !line.contains("--suricata") {
            command.env("PATH", self.path(""));
        }
        command
    }

    pub(super) async fn ask(&self, line: &str) -> Finished {
        let done = run(self.command(line)).await;
        self.assert_nothing_is_left();
        done
    }

    async fn records(&self, line: &str) -> Vec<Value> {
        let done = self.ask(&format!("{line} -o json")).await;
        expect(&done, 0, &[]);
        done.out
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    }

    fn cache_entries(&self) -> usize {
        let all = fs::read_dir(self.path(".cache/trawlctl/files")).unwrap();
        all.filter(|entry| entry.as_ref().unwrap().path().is_dir())
            .count()
    }

    /// Changes each file of the cache whose name has this end. The times of the files stay, as on a failing disk.
    fn damage_cache(&self, end: &str, change: fn(&mut Vec<u8>)) {
        let all = walkdir::WalkDir::new(self.path(".cache")).into_iter().flatten();
        let files = Vec::from_iter(all.filter(|entry| entry.path().to_string_lossy().ends_with(end)));
        assert!(!files.is_empty(), "{end}");
        for file in files {
            let modified = file.metadata().unwrap().modified().unwrap();
            let mut content = fs::read(file.path()).unwrap();
            change(&mut content);
            fs::write(file.path(), content).unwrap();
            let file = fs::File::open(file.path()).unwrap();
            file.set_modified(modified).unwrap();
        }
    }

    fn gzip(&self, name: &str) {
        assert!(
            Command::new("gzip")
                .arg(self.path(name))
                .status()
                .unwrap()
                .success()
        );
    }
}

/// The page that the first link or button with this beginning leads to.
async fn follow(ui: &TestUi, page: &str, beginning: &str) -> Result<String> {
    let start = page
        .find(&format!("\"{beginning}"))
        .unwrap_or_else(|| panic!("{beginning}: {page}"));
    let address = page[start + 1..].split('"').next().unwrap_or_default();
    ui.page(&address.replace("&amp;", "&").replace("follow?", "transcript?"))
        .await
}

async fn imported(ui: &TestUi, page: &str) -> Result<String> {
    for _ in 0..40 {
        let text = ui.page(page).await?;
        if !text.contains("This page reloads") {
            return Ok(text);
        }
    }
    anyhow::bail!("the import does not end")
}

#[tokio::test]
async fn old_capture_has_alerts_requests_and_a_timeline_without_warnings() {
    let desk = Desk::of_exploit();
    let done = desk.ask(&format!("alerts --file x.pcapng {RULES}")).await;
    expect(
        &done,
        0,
        &["LOCAL new exploit", "captured", "ran 1 rule over 8 packets"],
    );
    let alerts = desk.records(&format!("alerts --file x.pcapng {RULES}")).await;
    assert!(alerts[0]["flow"]["community_id"].is_string());
    let id = alerts[0]["id"].as_str().unwrap();
    for (line, found) in [
        ("alerts --by-rule", "LOCAL new exploit"),
        ("search --type http --name a.example", "GET a.example/exploit"),
        (
            "search --type connection --port 80",
            "10.0.0.1:10000 -> 198.51.100.1:80",
        ),
        (&format!("search --id {id}"), "exact"),
        (&format!("timeline {id}"), "GET a.example/exploit"),
        (&format!("capture follow {id}"), ">! GET /exploit"),
    ] {
        let done = desk.ask(&format!("{line} --file x.pcapng {RULES}")).await;
        expect(&done, 0, &[found]);
        assert!(
            done.err.lines().all(|note| note.starts_with("Searched ")),
            "{line}: {}",
            done.err
        );
    }
    let done = desk
        .ask(&format!("alerts --since 1h --file x.pcapng {RULES}"))
        .await;
    expect(
        &done,
        0,
        &[
            "Searched alerts since",
            "outside the file",
            "from 2023-11-14",
            "ran 1 rule",
        ],
    );

    let shown = desk
        .ask(&format!("search --id {id} --file x.pcapng {RULES}"))
        .await;
    assert!(!shown.out.contains("Source pod"), "{shown:?}");

    fs::remove_dir_all(desk.path(".cache")).unwrap();
    assert_eq!(
        desk.records(&format!("alerts --file x.pcapng {RULES}")).await[0]["id"],
        id
    );
}

#[tokio::test]
async fn suricata_runs_once_for_each_content_rules_and_settings() {
    let desk = Desk::of_exploit();
    let is_analyzed = async |flags: &str| {
        let done = run(desk.command(&format!("search {RULES} --file {flags}"))).await;
        expect(&done, 0, &["a.example"]);
        done.err.contains("Suricata")
    };
    let (one, other) = tokio::join!(is_analyzed("x.pcapng"), is_analyzed("x.pcapng"));
    assert_ne!(one, other);
    fs::copy(desk.path("x.pcapng"), desk.path("copy")).unwrap();
    assert!(!is_analyzed("copy").await);
    assert!(is_analyzed("copy --home-net 198.51.100.0/24").await);
    desk.write("a.rules", RULE.replace("sid:7", "sid:8"));
    assert!(is_analyzed("copy").await);
    desk.write("copy", capture(&conversation()[..7]));
    assert!(is_analyzed("copy").await);
    let mode = fs::metadata(desk.path(".cache/trawlctl/files"))
        .unwrap()
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o700);
}

#[tokio::test]
async fn killed_import_leaves_no_result_and_is_cleaned_up() {
    let desk = Desk::of_exploit();
    desk.write_suricata("touch started; while [ -d /proc/$PPID ]; do sleep 0.1; done");
    let line = format!("alerts --file x.pcapng {RULES}");
    let mut command = desk.command(&format!("{line} --suricata ./suricata"));
    let child = KillOnDrop::spawn(command.stderr(Stdio::null()));
    let started = || {
        fs::read_dir(desk.path("tmp"))
            .ok()?
            .flatten()
            .find(|entry| entry.path().join("started").exists())
    };
    let work = until_some("Suricata has started", async || started()).await;
    drop(child);
    fs::remove_dir_all(work.path()).unwrap();
    expect(&desk.ask(&line).await, 0, &["LOCAL new exploit"]);
    assert_eq!(desk.cache_entries(), 1);
}

#[tokio::test]
async fn capture_of_another_site_raises_its_alerts_without_flags() {
    let desk = Desk::of_exploit();
    desk.write("sensor/.state/x", "");
    desk.write("sensor/suricata.rules", RULE);
    desk.write("sensor/home-networks", "100.64.0.0/24\n");
    let line = "alerts --file x.pcapng --suricata suricata --local=sensor";
    let done = desk.ask(line).await;
    expect(&done, 0, &["LOCAL new exploit", "HOME_NET 0.0.0.0/0,::/0"]);
    assert!(!done.err.contains("warning"), "{}", done.err);
    desk.write("other.yaml", "%YAML 1.1\n---\nstream.reassembly.depth: 2mb\n");
    let configured = desk.ask(&format!("{line} --suricata-config other.yaml")).await;
    expect(&configured, 0, &["LOCAL new exploit"]);
    let named = desk.ask(&format!("{line} --home-net 100.64.0.0/24")).await;
    expect(&named, 0, &["No record matches", "almost no packet of IPv4"]);
}

#[tokio::test]
async fn rules_and_home_net_are_those_of_the_sensor_or_the_machine() {
    let desk = Desk::of_exploit();
    desk.write("sensor/.state/x", "");
    desk.write(
        "sensor/suricata.rules",
        RULE.replace("$HOME_NET any -> $EXTERNAL_NET", "any any -> $HOME_NET"),
    );
    desk.write("sensor/home-networks", "198.51.100.0/24\n");
    let done = desk
        .ask("alerts --file x.pcapng --suricata suricata --local=sensor")
        .await;
    expect(&done, 0, &["LOCAL new exploit", "HOME_NET 198.51.100.0/24"]);

    let machine = |rules: &str| {
        let dump = format!(
            "rule-files.0 = {}\nvars.address-groups.HOME_NET = [198.51.100.1]",
            desk.path(rules).display()
        );
        desk.write_suricata(&format!(
            "[ \"$1\" != --dump-config ] || exec echo '{dump}'\nexec suricata \"$@\""
        ));
    };
    machine("sensor/suricata.rules");
    let done = desk.ask("alerts --file x.pcapng --suricata ./suricata").await;
    expect(
        &done,
        0,
        &["LOCAL new exploit", "[198.51.100.1] from this machine's Suricata"],
    );
    machine("missing.rules");
    for _ in 0..2 {
        let done = desk.ask("search --file x.pcapng --suricata ./suricata").await;
        expect(
            &done,
            0,
            &[
                "GET a.example/exploit",
                "no alerts were looked for",
                "suricata-update",
            ],
        );
        assert_eq!(done.err.matches("warning").count(), 1, "{}", done.err);
    }
}

#[tokio::test]
async fn without_suricata_connections_and_transcripts_work() -> Result<()> {
    let mut packets = [conversation(), conversation()].concat();
    packets.push(Connection::new(1).datagram(Side::Client, b"hello"));
    let desk = Desk::new(&capture(&packets), RULE);
    expect(
        &desk.ask("alerts --file x.pcapng").await,
        0,
        &["No record matches", NO_SURICATA, "not installed"],
    );
    let found = desk.records("search --file x.pcapng").await;
    let connection = |index: usize| &found[index]["details"]["connection"];
    assert_eq!(found.len(), 3);
    assert_eq!(
        (
            &found[0]["flow"]["source"]["port"],
            &connection(0)["source_bytes"]
        ),
        (&10_000.into(), &42.into())
    );
    assert_eq!(
        (&found[2]["flow"]["protocol"], &connection(2)["source_bytes"]),
        (&"udp".into(), &5.into())
    );

    let id = found[0]["id"].as_str().unwrap();
    expect(
        &desk.ask(&format!("capture follow {id} --file x.pcapng")).await,
        0,
        &["GET /exploit", "connection 1 of 2"],
    );
    let ui = TestUi::start(desk.command("ui --no-browser x.pcapng")).await?;
    let records = imported(&ui, "records?port=80").await?;
    assert!(records.contains(&NO_SURICATA[1..]), "{records}");
    let record = ui.page(&format!("record?id={id}")).await?;
    assert!(follow(&ui, &record, "follow?").await?.contains("GET /exploit"));

    desk.write_suricata("exit 3");
    let done = desk.ask("search --file x.pcapng --suricata ./suricata").await;
    expect(&done, 1, &["Suricata ended without a result"]);
    Ok(())
}

#[tokio::test]
async fn directory_is_one_capture_and_names_what_it_skips() -> Result<()> {
    let desk = Desk::of_exploit();
    let blocks = Vec::from_iter(
        (0..)
            .zip(conversation())
            .map(|(n, (_, ip))| packet(START + n * 1000, &ethernet(&ip), usize::MAX)),
    );
    let file = |numbers: &[usize]| {
        Vec::from_iter(
            head(&[])
                .into_iter()
                .chain(numbers.iter().flat_map(|n| blocks[*n].clone())),
        )
    };
    desk.write("all/b/first", file(&[0, 2, 4]));
    desk.write("all/c.pcap", file(&[1, 3]));
    desk.gzip("all/c.pcap");
    desk.write(
        "all/a.pcap",
        [file(&[5, 6, 7]), blocks[0][..20].to_vec()].concat(),
    );
    desk.write("all/notes.txt", "for you");
    desk.write("all/.state/x.pcap", "hidden");
    std::os::unix::fs::symlink("gone", desk.path("all/link.pcap"))?;

    let done = desk.ask(&format!("alerts --file all {RULES}")).await;
    expect(
        &done,
        0,
        &[
            "LOCAL new exploit",
            "over 8 packets",
            "skipped 2 files: link.pcap (No such file",
            "notes.txt (neither",
            "a.pcap: ends in the middle",
        ],
    );
    assert_eq!(done.err.matches("warning").count(), 2, "{}", done.err);

    let ui = TestUi::start(desk.command(&format!("ui --no-browser all {RULES}"))).await?;
    assert!(ui.page("").await?.contains("c.pcap.gz"));
    let record = follow(&ui, &ui.page("alerts").await?, "record?").await?;
    let transcript = follow(&ui, &record, "follow?").await?;
    for words in ["What matched", "<b>/exploit</b>", "204 No Content"] {
        assert!(transcript.contains(words), "{words}: {transcript}");
    }
    Ok(())
}

#[tokio::test]
async fn log_gives_the_same_records_however_it_was_saved() {
    let desk = Desk::of_exploit();
    let ids = async |name: &str| {
        Vec::from_iter(
            desk.records(&format!("search --file {name}"))
                .await
                .iter()
                .map(|record| record["id"].clone()),
        )
    };
    desk.write("eve.json", EVE);
    let expected = ids("eve.json").await;
    assert_eq!(expected.len(), EVE.lines().count());
    let (windows, (first, second)) = (EVE.replace('\n', "\r\n"), EVE.split_at(EVE.find('\n').unwrap()));
    desk.write(
        "utf16",
        Vec::from_iter(
            format!("\u{feff}{windows}")
                .encode_utf16()
                .flat_map(u16::to_le_bytes),
        ),
    );
    desk.write(
        "truncated",
        [&vec![0; 2 << 20], EVE.trim_end().as_bytes()].concat(),
    );
    desk.write("cr", EVE.replace('\n', "\r"));
    desk.write("rotated/eve.json", second);
    desk.write("rotated/eve.json.1", first);
    desk.gzip("rotated/eve.json.1");
    desk.write("saved", desk.ask("search --file eve.json -o json").await.out);
    for name in ["utf16", "cr", "truncated", "rotated", "saved"] {
        assert_eq!(ids(name).await, expected, "{name}");
    }
    let piped = run_with_input(desk.command("search --file - -o json"), EVE).await;
    assert_eq!(piped.out.lines().count(), expected.len());
}

#[tokio::test]
async fn every_bad_line_is_counted_and_named_in_every_answer() {
    let desk = Desk::of_exploit();
    let lines = Vec::from_iter(EVE.lines());
    let future = lines[2].replacen("{\"timestamp\":\"20", "{\"timestamp\":\"21", 1);
    let log = [
        lines[0],
        &"x".repeat(2 << 20),
        "hello",
        &format!("{}{}", &lines[3][..90], lines[1]),
        "{}",
        &future,
        &lines[4][..90],
    ];
    desk.write("eve.json", log.join("\n"));
    for _ in 0..2 {
        let done = desk.ask("search --file eve.json -o json").await;
        assert_eq!(done.out.lines().count(), 3);
        expect(
            &done,
            0,
            &[
                "1 line of the file (longer than 1 MiB): line 2",
                "1 line of the file (not one JSON object): line 3",
                "2 lines of the file (a record that is cut off): line 4, 7",
                "(field timestamp is missing, invalid, or repeated with another value): line 5",
            ],
        );
    }
    desk.write("hole", [lines[0], "\n", &"\0".repeat(9000)].concat());
    expect(
        &desk.ask("search --file hole").await,
        0,
        &["an unknown number of records): line 2"],
    );
    desk.write("cut", EVE.repeat(50));
    desk.gzip("cut");
    let whole = fs::read(desk.path("cut.gz")).unwrap();
    desk.write("cut.gz", &whole[..whole.len() - 20]);
    expect(
        &desk.ask("search --file cut.gz").await,
        0,
        &["the file cannot be read from line"],
    );
}

#[tokio::test]
async fn file_without_records_is_an_error_that_names_the_cause() {
    let desk = Desk::new(&head(&[]), RULE);
    desk.write("empty", "");
    desk.write("eve.json", EVE);
    desk.write("x.xz", b"\xfd7zXZ\0");
    desk.write("indented", "{\n  \"event_type\": \"alert\"\n}\n");
    for (line, code, cause) in [
        ("--file missing", 2, "cannot read missing: No such file"),
        ("--file empty", 1, "it is empty"),
        ("--file empty --rules a.rules", 1, "it is empty"),
        ("--rules a.rules", 2, "capture follow ID --file FILE"),
        ("--file x.pcapng", 1, "has no packets"),
        ("--file a.rules", 1, "not one JSON object"),
        ("--file indented", 1, "jq -c"),
        ("--file x.xz", 2, "xz -d"),
        ("--file tmp", 2, "has no capture and no EVE log"),
        ("--file eve.json --rules a.rules", 2, "apply only to a capture"),
        ("--rules 7", 2, "--rule selects"),
        ("--file eve.json --follow", 2, "cannot be used with"),
        ("--file eve.json --gateway https://g", 2, "cannot be used with"),
    ] {
        expect(&desk.ask(&format!("alerts {line}")).await, code, &[cause]);
    }
    for (command, instead) in [
        ("ui", "run trawlctl ui FILE"),
        ("capture handover 5f0c9a7e -o x.tar", "needs a sensor"),
        ("capture report 5f0c9a7e -o x.html", "capture report FILE"),
    ] {
        let done = desk.ask(&format!("{command} --file x.pcapng")).await;
        expect(&done, 2, &["--file names an audit ledger", instead]);
    }
}

#[tokio::test]
async fn unusable_cache_is_a_warning() {
    let desk = Desk::of_exploit();
    desk.write("eve.json", EVE);
    desk.write(".cache", "a file");
    expect(
        &desk.ask("search --file eve.json").await,
        0,
        &["not cached", "file/log"],
    );
}

/// The end of a file's name, and what happens to the file.
type Damage = (&'static str, fn(&mut Vec<u8>));

const DATABASE_DAMAGES: [Damage; 6] = [
    (".sqlite", |file| {
        file.iter_mut()
            .skip(8191)
            .step_by(4096)
            .for_each(|byte| *byte ^= 1);
    }),
    ("-wal", |file| {
        file.iter_mut().rev().take(1).for_each(|byte| *byte ^= 1);
    }),
    (".sqlite", |file| file.fill(7)),
    (".sqlite", Vec::clear),
    ("-wal", |file| *file = vec![7; file.len().max(100)]),
    ("-shm", |file| file.fill(7)),
];

#[tokio::test]
async fn damaged_cache_is_rebuilt_by_the_next_command() {
    let desk = Desk::of_exploit();
    desk.write("eve.json", EVE);
    let expected = desk.ask("search --file eve.json").await.out;
    let id = desk.records("search --file eve.json").await[0]["id"].clone();
    let timeline = format!("timeline {} --file eve.json", id.as_str().unwrap());
    let expected_timeline = desk.ask(&timeline).await.out;
    let of_report: [Damage; 2] = [
        ("report.json", Vec::clear),
        ("report.json", |file| {
            let text = String::from_utf8_lossy(file);
            *file = text.replace("\"warnings\":[]", "\"warnings\":[\"x\"]").into();
        }),
    ];
    for (end, change) in DATABASE_DAMAGES.into_iter().chain(of_report) {
        desk.damage_cache(end, change);
        let done = desk.ask("search --file eve.json").await;
        assert_eq!((done.code, &done.out), (0, &expected), "{end}: {done:?}");
        assert!(!done.err.contains("warning"), "{end}: {done:?}");
        desk.damage_cache(end, change);
        expect(&desk.ask(&timeline).await, 0, &[&expected_timeline]);
    }
    desk.ask("search --file eve.json").await;
    assert_eq!(desk.cache_entries(), 1);

    // Standard input cannot be read again.
    desk.damage_cache(".sqlite", |file| file.fill(7));
    let piped = run_with_input(desk.command("search --file -"), EVE).await;
    assert_eq!(piped.out, expected, "{piped:?}");
}

#[tokio::test]
async fn damaged_cache_is_rebuilt_under_an_open_ui() -> Result<()> {
    let desk = Desk::of_exploit();
    desk.write("eve.json", EVE);
    let id = desk.records("search --file eve.json").await[0]["id"].clone();
    let ui = TestUi::start(desk.command("ui --no-browser eve.json")).await?;
    let assert_is_whole = async |case: &str| {
        let page = imported(&ui, "records").await.unwrap();
        let is_whole = page.contains(id.as_str().unwrap()) && !page.contains("not searched");
        assert!(is_whole, "{case}: {page}");
    };
    for (end, change) in DATABASE_DAMAGES {
        desk.damage_cache(end, change);
        assert_is_whole(end).await;
    }
    // A command does not wait for the UI to release the damaged entry.
    desk.damage_cache("report.json", Vec::clear);
    assert_eq!(desk.records("search --file eve.json").await[0]["id"], id);
    assert_is_whole("replaced").await;
    fs::remove_dir_all(desk.path(".cache"))?;
    assert_is_whole("deleted").await;
    Ok(())
}

#[tokio::test]
async fn packets_without_a_time_are_named() {
    let frames = Vec::from_iter(conversation().iter().map(|(_, ip)| ethernet(ip)));
    // Without options, the interface counts microseconds, and so reaches the year 10,000.
    let interface = block(1, &[1, 0, 0, 0, 0, 0, 0, 0]);
    let section = block(
        0x0A0D_0D0A,
        &[&0x1A2B_3C4D_u32.to_le_bytes()[..], &[1, 0, 0, 0], &[0xff; 8]].concat(),
    );
    let packets = frames
        .iter()
        .flat_map(|frame| packet(253_402_300_800_000_000, frame, usize::MAX));
    let desk = Desk::new(&[section, interface, packets.collect()].concat(), RULE);
    let warning = format!("{} packets without a time between 1970 and 2554", frames.len());
    for line in [
        "search --file x.pcapng --rules a.rules",
        "search --file x.pcapng",
        "capture analyze x.pcapng --rules a.rules",
    ] {
        expect(&desk.ask(line).await, 0, &[&warning]);
    }
}

#[tokio::test]
async fn capture_dated_after_2038_keeps_its_times() {
    let frames = Vec::from_iter(conversation().iter().map(|(_, ip)| ethernet(ip)));
    let pcapng = |second: u64| {
        let blocks = frames.iter().zip(0..);
        let blocks =
            blocks.flat_map(|(frame, n)| packet(second * 1_000_000_000 + n * 1000, frame, usize::MAX));
        Vec::from_iter(head(&[]).into_iter().chain(blocks))
    };
    let pcap = |second: u32| {
        let mut file = [0xa1b2_c3d4, 0x0004_0002, 0, 0, 65_535, 1]
            .map(u32::to_le_bytes)
            .concat();
        for (frame, n) in frames.iter().zip(0..) {
            let length = frame.len() as u32;
            file.extend([second, n, length, length].map(u32::to_le_bytes).concat());
            file.extend(frame);
        }
        file
    };
    for (file, time) in [
        (pcap(2_200_000_000), "2039-09-18T23:06:40"),
        (pcapng(5_000_000_000), "2128-06-11T08:53:20"),
        (pcapng(18_000_000_000), "2540-05-25T08:00:00"),
    ] {
        let desk = Desk::new(&file, RULE);
        for line in [
            "search --file x.pcapng --rules a.rules",
            "search --file x.pcapng",
            "capture analyze x.pcapng --rules a.rules",
        ] {
            let records = desk.records(line).await;
            let is_right = |record: &Value| record["event_time"].as_str().unwrap().starts_with(time);
            assert!(
                !records.is_empty() && records.iter().all(is_right),
                "{line}: {records:?}"
            );
        }
        let flags = format!("--file x.pcapng {RULES}");
        expect(
            &desk.ask(&format!("alerts --by-rule {flags}")).await,
            0,
            &["LOCAL new exploit"],
        );
        let id = desk.records(&format!("alerts {flags}")).await[0]["id"].clone();
        let line = format!("timeline {} {flags}", id.as_str().unwrap());
        expect(&desk.ask(&line).await, 0, &["GET a.example/exploit"]);
        let ui = TestUi::start(desk.command(&format!("ui --no-browser x.pcapng {RULES}")))
            .await
            .unwrap();
        assert!(
            imported(&ui, "alerts")
                .await
                .unwrap()
                .contains("LOCAL new exploit")
        );
    }
}

#[tokio::test]
async fn handover_of_a_release_has_its_alert_and_each_connection_once() {
    let desk = Desk::of_exploit();
    desk.write(
        "x.tar",
        include_bytes!("../../../../testing/fixtures/stored/d096a22f/handover.tar"),
    );
    let found = desk.records("search --file x.tar --port 37250").await;
    let types = Vec::from_iter(found.iter().map(|record| &record["observation_type"]));
    assert_eq!(types, ["signature", "connection"]);
    let line = format!("capture follow {} --file x.tar", found[0]["id"].as_str().unwrap());
    expect(
        &desk.ask(&line).await,
        0,
        &["sid:1000001", "the context lacks flows"],
    );
}

#[tokio::test]
async fn handover_keeps_the_senders_ids_and_is_refused_if_changed() -> Result<()> {
    let desk = Desk::of_exploit();
    let mut sent = desk
        .records(&format!("alerts --file x.pcapng {RULES}"))
        .await
        .remove(0);
    (sent["id"], sent["tap"]["name"]) = (Id(1).to_string().into(), "office".into());
    let mut other = sent.clone();
    (other["id"], other["flow"]["source"]["port"]) = (Id(2).to_string().into(), 9.into());
    let documents = [
        (Part::Records.into(), format!("{sent}\n{other}\n").into()),
        (
            Part::Manifest.into(),
            signed_json(manifest("ns", "x", "uid", &fs::read(desk.path("x.pcapng"))?)),
        ),
    ];
    let mut archive = Vec::new();
    handover::write(
        Id(1),
        &documents,
        &[&fs::File::open(desk.path("x.pcapng"))?],
        jiff::Timestamp::now(),
        &mut archive,
    )?;
    desk.write("x.tar", &archive);
    desk.gzip("x.tar");
    desk.write("x.tar", &archive);

    for flags in ["x.tar --rules a.rules", "x.tar.gz"] {
        let done = desk.ask(&format!("alerts --file {flags}")).await;
        let row = |id| {
            done.out
                .lines()
                .find(|line| line.contains(&Id(id).to_string()))
                .unwrap_or_default()
        };
        assert!(
            done.out.lines().count() == 3 && row(1).contains("captured") && row(2).contains("not-kept"),
            "{done:?}"
        );
    }
    expect(
        &desk
            .ask(&format!("timeline {} --file x.tar {RULES}", Id(1)))
            .await,
        0,
        &["GET a.example/exploit"],
    );
    let ui = TestUi::start(desk.command("ui --no-browser x.tar")).await?;
    let record = ui.page(&format!("record?id={}", Id(1))).await?;
    assert!(follow(&ui, &record, "follow?").await?.contains("204 No Content"));

    let at = archive
        .windows(10)
        .rposition(|bytes| bytes == b"No Content")
        .unwrap();
    archive[at] = b'n';
    desk.write("x.tar", &archive);
    expect(
        &desk.ask("alerts --file x.tar").await,
        1,
        &["differs from its manifest", "do not rely"],
    );
    Ok(())
}
