//! Starts the programs of a contender on a link of their own, and sends to them.

use std::fs;
use std::time::Instant;

use trawl_traffic::pace::Plan;

use super::contender::Contender;
use super::files::{wait_until, written_bytes};
use super::incidents::Kind;
use super::schedule::CLOSED_TIMEOUT;
use super::trawl::{Installation, PACKETS};
use crate::link::{Round, Setup, background_rules};
use crate::suricata::{ON_FEED, Program, Suricata};
use crate::{Arguments, Outcome};

const PCAP_LOG_FILES: u64 = 32;
/// With its default timeouts, Suricata fills a tap's caps within minutes of the mix, and then misses alerts.
const MEMORY_CAPS: [&str; 4] = [
    "--set=stream.reassembly.memcap=4gb",
    "--set=stream.memcap=2gb",
    "--set=flow.memcap=2gb",
    "--set=app-layer.protocols.http.memcap=0",
];
/// New connections cost Suricata more than the mix.
pub const WARM_UP_RATE: u64 = 50_000;
/// A run whose sender falls further behind says nothing about its rate.
const MIN_RATE_SHARE: f64 = 0.98;
const ON_INTERFACE: &str = "--af-packet";
const BYPASS: [&str; 2] = [
    "--set=app-layer.protocols.tls.encryption-handling=bypass",
    "--set=app-layer.protocols.ssh.encryption-handling=bypass",
];
/// Suricata has no setting for QUIC.
const QUIC_BYPASS: &str = "alert quic any any -> any any (flow:to_client; flow.bytes_toclient:>8000; bypass; noalert; sid:1799999;)\n";

/// The programs end before their link.
pub struct Sensor {
    pub suricata: Suricata,
    pub standalone: Option<Program>,
    pub setup: Setup,
    pub lost_in_ring: u64,
    /// By programs that have ended.
    pub written_bytes: u64,
}

impl Sensor {
    pub fn start(contender: Contender, rate: u64, arguments: &Arguments) -> Outcome<Self> {
        match contender {
            Contender::PcapLogAlerts | Contender::PcapLogBypass => {
                Self::with_pcap_log(contender, "alerts", rate, arguments)
            }
            Contender::PcapLogAll => Self::with_pcap_log(contender, "all", rate, arguments),
            _ => Self::with_trawl(contender, rate, arguments),
        }
    }

    /// Suricata has a feed or a socket of its own, so that it keeps its flows while Trawl restarts.
    fn with_trawl(contender: Contender, rate: u64, arguments: &Arguments) -> Outcome<Self> {
        let trawl = Installation::of(contender, arguments)?;
        let mut setup = match trawl.is_mirror {
            true => Setup::without_receiver(arguments)?,
            false => Setup::without_daemon(1, arguments)?,
        };
        setup.replace_daemon(|network| trawl.serve(network))?;
        let standalone = trawl.start_standalone(&setup.network, super::trawl::OWN_SURICATA)?;
        let captured = trawl.captured.display().to_string();
        let mut feed = vec![
            &captured,
            "feed",
            "--user=root",
            "--socket=captured.sock",
            "-i",
            &setup.network.near,
        ];
        feed.extend((contender == Contender::Cut).then_some("--cut-encrypted"));
        feed.push("--");
        let around: [&[&str]; 2] = match trawl.is_mirror {
            true => [&feed, &ON_FEED],
            false => [&[], &[ON_INTERFACE]],
        };
        let suricata = start_suricata(&setup, around, "", None, arguments)?;
        Self::warmed_up(suricata, Some(standalone), setup, rate)
    }

    fn with_pcap_log(contender: Contender, mode: &str, rate: u64, arguments: &Arguments) -> Outcome<Self> {
        let setup = Setup::without_daemon(1, arguments)?;
        fs::create_dir(setup.network.path(PACKETS))?;
        let limit = arguments.evidence.disk / PCAP_LOG_FILES;
        // With whole seconds in their names, small files would overwrite each other.
        let files = format!(
            "dir: {PACKETS}, filename: log.pcap, ts-format: usec, limit: {limit}mb, max-files: {PCAP_LOG_FILES}"
        );
        let log = format!("pcap-log: {{enabled: yes, {files}, conditional: {mode}}}");
        let (options, rule) = match contender {
            Contender::PcapLogBypass => (&[ON_INTERFACE, BYPASS[0], BYPASS[1]][..], QUIC_BYPASS),
            _ => (&[ON_INTERFACE][..], ""),
        };
        let suricata = start_suricata(&setup, [&[], options], rule, Some(&log), arguments)?;
        Self::warmed_up(suricata, None, setup, rate)
    }

    fn warmed_up(suricata: Suricata, standalone: Option<Program>, setup: Setup, rate: u64) -> Outcome<Self> {
        let mut sensor = Self {
            suricata,
            standalone,
            setup,
            lost_in_ring: 0,
            written_bytes: 0,
        };
        sensor.list_programs()?;
        sensor.setup.warm_up(rate.min(WARM_UP_RATE), 1.0)?;
        Ok(sensor)
    }

    fn list_programs(&mut self) -> Outcome<()> {
        self.setup.programs = self.suricata.processes()?;
        self.setup
            .programs
            .extend(self.standalone.as_ref().map(|program| program.0.id()));
        Ok(())
    }

    pub fn written_by_running(&self) -> Outcome<u64> {
        let all = self.setup.programs.iter().copied().chain(self.setup.daemon_id());
        all.map(written_bytes).sum()
    }

    pub fn send(&mut self, frames: u64, rate: u64) -> Outcome<Round> {
        let received = |setup: &Setup| setup.daemon_id().map(|_| setup.status()).transpose();
        let before = received(&self.setup)?;
        let round = self.setup.measure(&Plan {
            count: Some(frames),
            rate: Some(rate),
            duration: None,
        })?;
        if round.sent.rate() < MIN_RATE_SHARE * rate as f64 {
            let reached = round.sent.rate();
            return Err(format!("the sender reached only {reached:.0} of {rate} packets/s").into());
        }
        if let Some((before, after)) = before.zip(received(&self.setup)?) {
            self.lost_in_ring += frames.saturating_sub(after.counters.packets - before.counters.packets);
        }
        Ok(round)
    }

    /// Stops and starts both programs, as an upgrade does. Returns the seconds until Suricata has its feed again.
    pub fn restart(&mut self, arguments: &Arguments) -> Outcome<f64> {
        let own = self.standalone.iter().map(|program| program.0.id());
        self.written_bytes += own
            .chain(self.setup.daemon_id())
            .map(written_bytes)
            .sum::<Outcome<u64>>()?;
        let (began, trawl) = (Instant::now(), Installation::of(Contender::Trawl, arguments)?);
        self.standalone = None;
        self.setup.replace_daemon(|network| trawl.serve(network))?;
        self.standalone = Some(trawl.start_standalone(&self.setup.network, super::trawl::OWN_SURICATA)?);
        wait_until("the feed", || Ok(!self.setup.status()?.feeds.is_empty()))?;
        let seconds = began.elapsed().as_secs_f64();
        self.list_programs()?;
        self.setup.schedule_receive_threads()?;
        Ok(seconds)
    }
}

/// `around` has the words before Suricata, and its options for capturing.
fn start_suricata(
    setup: &Setup,
    around: [&[&str]; 2],
    more_rules: &str,
    output: Option<&str>,
    arguments: &Arguments,
) -> Outcome<Suricata> {
    let rules =
        String::from_iter(Kind::with_rule().map(Kind::rule)) + more_rules + &background_rules(arguments)?;
    // Trawl's configuration has shorter timeouts than Suricata's defaults.
    let timeouts = [
        ("tcp.new", 60),
        ("tcp.established", u32::MAX),
        ("tcp.closed", CLOSED_TIMEOUT),
        ("udp.new", 30),
        ("udp.established", 300),
    ];
    let timeouts = timeouts.map(|(name, seconds)| {
        format!(
            "--set=flow-timeouts.{name}={}",
            seconds.min(arguments.evidence.timeout)
        )
    });
    let timeouts = timeouts.each_ref().map(String::as_str);
    let words = [
        around[0],
        &[&arguments.suricata],
        &timeouts,
        &MEMORY_CAPS,
        around[1],
    ]
    .concat();
    Suricata::start(&setup.network, &words, &rules, output)
}
