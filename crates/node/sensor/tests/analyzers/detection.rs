//! Suricata raises the same alerts behind a tap as on a file of the plain, complete traffic of real clients.
//!
//! `TRAWL_DETECTION_SEED` chooses the cases, and `TRAWL_DETECTION_ROUNDS` asks for the long form of the tests.

mod alerts;
mod cases;
mod recording;

use std::collections::{BTreeSet, HashMap};
use std::io::Write;
use std::time::Duration;

use futures::future::join_all;
use rustix::process::{Signal, kill_process};
use trawl_api::AnalyzerStatus;
use trawl_config::pods::AnalyzerSpec;
use trawl_fixtures::wait::Wait;
use trawl_traffic::capture_file::pcap_of;

use crate::Pod;
use crate::container::Container;
use crate::suricata::Suricata;
use alerts::{Alerts, LAST_BYTES, name_rule};
use cases::{Case, Connection, Ending, Protocol};
use recording::{Frame, record};

const CUT_OFF: usize = 128 << 10;
const TCP_PROTOCOLS: [Protocol; 3] = [Protocol::Plain, Protocol::Http, Protocol::Tls13];

fn setting(name: &str) -> Option<u64> {
    Some(std::env::var(name).ok()?.parse().expect(name))
}

fn long_rounds() -> Option<u64> {
    setting("TRAWL_DETECTION_ROUNDS")
}

fn recommended(spec: &mut AnalyzerSpec) {
    spec.cut_encrypted = true;
}

fn with_cut_off(spec: &mut AnalyzerSpec) {
    (spec.cut_encrypted, spec.cut_off_bytes) = (true, Some(CUT_OFF as _));
}

fn on_link<'a>(cases: &[Case], frames: impl IntoIterator<Item = &'a Frame>) -> Vec<Vec<u8>> {
    Vec::from_iter(frames.into_iter().flat_map(|frame| frame.on_link(cases)))
}

fn pcap_file(frames: &[Vec<u8>]) -> tempfile::NamedTempFile {
    let mut file = tempfile::Builder::new().suffix(".pcap").tempfile().unwrap();
    file.write_all(&pcap_of(frames, Duration::from_micros(100)))
        .unwrap();
    file
}

/// What one version of Suricata has found behind one tap, and in the file.
struct Outcome {
    title: String,
    has_cut_off: bool,
    status: AnalyzerStatus,
    tap: Alerts,
    reference: Alerts,
}

impl Outcome {
    /// The alerts that the tap has missed although their bytes were not cut, and the events that it has added.
    fn differences(&self, cases: &[Case]) -> Vec<String> {
        let keys = BTreeSet::from_iter(self.tap.0.keys().chain(self.reference.0.keys()));
        let differences = keys.into_iter().filter_map(|&(index, rule)| {
            let [found, expected] = [&self.tap, &self.reference].map(|alerts| alerts.count(index, rule));
            let case = index.map(|index| &cases[index]);
            let is_cut = case.is_some_and(|case| {
                case.protocol().is_encrypted() || self.has_cut_off && case.most_bytes() > CUT_OFF
            });
            let is_missed = found < expected && (rule < LAST_BYTES || !is_cut);
            let is_added = found > expected && rule > LAST_BYTES;
            let case = case.map_or("no case".into(), describe);
            (is_missed || is_added)
                .then(|| format!("{found} instead of {expected} alerts of {rule} in {case}"))
        });
        let mut problems = Vec::from_iter(differences);
        if !self.status.healthy {
            problems.push(format!("it is not healthy: {:?}", self.status.reason));
        }
        problems
    }

    /// The cases whose connection at this place has not raised so many alerts, in the file or behind the tap.
    fn uninspected(&self, cases: &[Case], place: u64, count: usize) -> Vec<String> {
        let problems = cases.iter().enumerate().filter_map(|(index, case)| {
            let rule = name_rule(case.protocol(), place);
            let counts = [&self.reference, &self.tap].map(|alerts| alerts.count(Some(index), rule));
            counts.iter().any(|found| *found < count).then(|| {
                let case = describe(case);
                format!("file and tap have {counts:?} of {count} alerts of {rule} in {case}")
            })
        });
        problems.collect()
    }
}

fn describe(case: &Case) -> String {
    let mut case = case.clone();
    case.connections.truncate(3);
    format!("{case:?}")
}

/// Runs `replay` on each tap with Suricata 7 and 8. If `judge` finds problems, it keeps the frames as files and fails.
async fn compare(
    cases: &[Case],
    frames: &[Frame],
    taps: &[fn(&mut AnalyzerSpec)],
    history_bytes: Option<u64>,
    replay: impl AsyncFn(&Pod, &Container),
    judge: impl Fn(&Outcome) -> Vec<String>,
) {
    let plain = pcap_file(&Vec::from_iter(frames.iter().map(|frame| frame.bytes.clone())));
    let versions = [Suricata::version_7(), Suricata::version_8()];
    let runs = versions
        .iter()
        .flat_map(|version| taps.iter().map(move |tap| (version, tap)));
    let pods = Vec::from_iter(runs.map(|(version, tap)| {
        let mut pod = version.pod(tap);
        pod.history_bytes = history_bytes;
        std::fs::write(
            pod.path("upstream/names.rules"),
            include_str!("detection/names.rules"),
        )
        .unwrap();
        (Container::start(&pod), pod, &version.program)
    }));
    let statuses = join_all(pods.iter().map(|(container, pod, _)| {
        pod.run(async {
            pod.until_healthy().await;
            replay(pod, container).await;
            pod.settled_status().await
        })
    }))
    .await;

    let mut report = Vec::new();
    for ((_, pod, program), status) in pods.iter().zip(statuses) {
        let outcome = Outcome {
            title: format!("{program} with the cut-off {:?}", pod.spec().cut_off_bytes),
            has_cut_off: pod.spec().cut_off_bytes.is_some(),
            status,
            tap: Alerts::behind_tap(pod, cases),
            reference: Alerts::in_file(program, pod, cases, plain.path()),
        };
        let [tap, file] = [&outcome.tap, &outcome.reference].map(|alerts| alerts.0.values().sum::<usize>());
        eprintln!(
            "{}: {tap} alerts behind the tap, and {file} in the file",
            outcome.title
        );
        report.extend(
            judge(&outcome)
                .iter()
                .map(|problem| format!("{}: {problem}", outcome.title)),
        );
    }
    if !report.is_empty() {
        let [plain, link] = [plain, pcap_file(&on_link(cases, frames))].map(|file| file.keep().unwrap().1);
        panic!(
            "{}\nThe plain frames are in {plain:?}, and the link's frames in {link:?}.",
            report.join("\n")
        );
    }
}

/// Sends all frames, and expects no difference, and `count` alerts for the connections at `place` of each case.
async fn compare_whole(cases: &[Case], taps: &[fn(&mut AnalyzerSpec)], place: u64, count: usize) {
    let frames = record(cases);
    let link = on_link(cases, &frames);
    let replay = async |pod: &Pod, _: &Container| pod.send(link.iter().cloned()).await;
    let judge = |outcome: &Outcome| {
        [
            outcome.differences(cases),
            outcome.uninspected(cases, place, count),
        ]
        .concat()
    };
    compare(cases, &frames, taps, None, replay, judge).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tap_raises_the_alerts_of_the_plain_traffic() {
    let seed = setting("TRAWL_DETECTION_SEED").unwrap_or(1);
    eprintln!("TRAWL_DETECTION_SEED={seed}");
    let cases = cases::random(seed, long_rounds().unwrap_or(1) as usize);
    compare_whole(&cases, &[recommended, with_cut_off], 0, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_short_tls_connections_to_one_server_raise_their_alert() {
    // The long form has as many ports as Linux has by default.
    let (count, ports) = if long_rounds().is_some() {
        (6000, 28_232)
    } else {
        (300, 20)
    };
    let connection = Connection::new(Protocol::Tls13, 0, [0, 200], Ending::ServerFin);
    let mut case = Case::new(0, vec![connection; count]);
    case.ports = ports;
    compare_whole(&[case], &[recommended], 0, count).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_on_the_ports_of_cut_transfers_raise_their_alert() {
    let cases = cases::reuse_after_transfers(20, &[Protocol::Tls13, Protocol::Tls12]);
    compare_whole(&cases, &[recommended], 1, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connection_on_the_ports_of_a_transfer_that_the_kernel_cuts_raises_its_alert() {
    let transfer = Connection::new(Protocol::Tls13, 0, [100, 20_000_000], Ending::ServerFin);
    let short = Connection::new(Protocol::Tls13, 1, [100, 200], Ending::ClientFin);
    let cases = [Case::new(0, vec![transfer, short])];
    let frames = record(&cases);
    let link = on_link(&cases, &frames);
    let replay = async |pod: &Pod, _: &Container| {
        // The daemon measures the link for a second, so the transfer is paced until the cut begins.
        let mut rest = link.chunks(100);
        let send_more = async || {
            let chunk = rest.next().expect("the kernel cuts the transfer");
            pod.send(chunk.iter().cloned()).await;
            pod.tap().await.counters.cut_in_kernel
        };
        let wait = Wait::new("the kernel cuts").every(Duration::from_millis(30));
        wait.until(send_more, Option::is_some).await.unwrap();
        pod.send(rest.flatten().cloned()).await;
    };
    let judge = |outcome: &Outcome| [outcome.differences(&cases), outcome.uninspected(&cases, 1, 1)].concat();
    compare(&cases, &frames, &[recommended], Some(8 << 20), replay, judge).await;
}

/// In the file, Suricata finds only the first of them.
#[tokio::test(flavor = "multi_thread")]
async fn quic_connections_on_one_port_all_raise_their_alert() {
    let connection = |place| Connection::new(Protocol::Quic, place, [0, 200_000], Ending::ClientFin);
    let cases = [Case::new(0, Vec::from_iter((0..3).map(connection)))];
    let frames = record(&cases);
    let replay = async |pod: &Pod, _: &Container| pod.send(on_link(&cases, &frames)).await;
    let judge = |outcome: &Outcome| {
        let missed =
            (0..3).filter(|place| outcome.tap.count(Some(0), name_rule(Protocol::Quic, *place)) == 0);
        let missed = missed.map(|place| format!("connection {place} has no alert"));
        Vec::from_iter(missed.chain(outcome.differences(&cases)))
    };
    compare(&cases, &frames, &[recommended, |_| ()], None, replay, judge).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_on_the_ports_of_shed_transfers_raise_their_alert() {
    let cases = cases::reuse_after_transfers(12, &TCP_PROTOCOLS);
    let frames = record(&cases);
    let [transfers, later] =
        [0, 1].map(|place| on_link(&cases, frames.iter().filter(|frame| frame.place == place)));
    let replay = async |pod: &Pod, container: &Container| {
        // The supervisor stops first and goes on last. Otherwise it would have a stopped Suricata replaced.
        let processes = ["trawl-sensor", "suricata"]
            .map(|name| container.processes(name))
            .concat();
        for pid in &processes {
            kill_process(*pid, Signal::STOP).unwrap();
        }
        pod.send_paced(transfers.iter().cloned(), async || {
            pod.tap().await.counters.packets
        })
        .await;
        for pid in processes.iter().rev() {
            kill_process(*pid, Signal::CONT).unwrap();
        }
        assert!(pod.tap().await.feeds[0].dropped > 1000);
        pod.until_read().await;
        pod.send(later.iter().cloned()).await;
        assert_eq!(pod.report.borrow().restarts, 0);
    };
    let small_ring = |spec: &mut AnalyzerSpec| spec.settings.ring_mib = Some(4);
    compare(&cases, &frames, &[small_ring], None, replay, |outcome| {
        outcome.uninspected(&cases, 1, 1)
    })
    .await;
}

/// The shunt drops all of a transfer but SYN, FIN and RST, here until its end or for a part of it.
#[tokio::test(flavor = "multi_thread")]
async fn connections_on_the_ports_of_shunted_transfers_raise_their_alert() {
    let cases = cases::reuse_after_transfers(12, &TCP_PROTOCOLS);
    let frames = record(&cases);
    let mut numbers = HashMap::<usize, usize>::new();
    let passed = frames.iter().filter(|frame| {
        let number = numbers.entry(frame.case).or_default();
        *number += 1;
        let shunted = if frame.case % 4 == 3 {
            100..1000
        } else {
            100..usize::MAX
        };
        frame.place > 0 || frame.opens_or_closes() || !shunted.contains(number)
    });
    let link = on_link(&cases, passed);
    let replay = async |pod: &Pod, _: &Container| pod.send(link.iter().cloned()).await;
    compare(&cases, &frames, &[recommended], None, replay, |outcome| {
        outcome.uninspected(&cases, 1, 1)
    })
    .await;
}
