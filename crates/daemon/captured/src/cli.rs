//! The command line. Its help is also the manual page, so every command has examples.

pub(crate) mod archive;
pub(crate) mod feed;
pub(crate) mod history;
mod memory;
pub(crate) mod selftest;
pub(crate) mod user;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Parser, Subcommand};
use trawl_control::DEFAULT_SOCKET;
use trawl_dataplane::InterfaceName;
use trawl_dataplane::cpu::CpuList;
use trawl_dataplane::ring::{Backend, RingOptions};
use trawl_serve::logs::LogArgs;

use crate::attachment::history_limits::{HistoryLimits, HistorySize};
use crate::quantity;
use history::{DiskArgs, HistoryCommand};

const DEFAULT_HISTORY: &str = "64Mi";

/// Captures packets: for the other programs of Trawl over a socket, or into a file.
#[derive(Debug, Parser)]
#[command(name = "trawl-captured", version, max_term_width = 100)]
#[command(after_help = "\
Start with:
  trawl-captured check eth1                          is this NIC set up for capture?
  trawl-captured watch --interface eth0              what arrives, and what is lost
  trawl-captured record --interface eth0 -o a.pcapng ten seconds into a file

Exit codes: 0 done, 1 failed or something is wrong, 2 wrong usage; `check` and `selftest` add 3, see their help.")]
pub struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
    /// Also decode VXLAN, Geneve and TZSP on this UDP port; may be repeated. A running daemon keeps the ports that it was
    /// started with.
    #[arg(
        long = "tunnel-port",
        env = "TRAWL_TUNNEL_PORTS",
        value_name = "PORT",
        value_delimiter = ','
    )]
    #[arg(value_parser = clap::value_parser!(u16).range(1..), global = true, help_heading = "Tunnels")]
    pub(crate) tunnel_ports: Vec<u16>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run the daemon of this node.
    #[command(after_help = "\
Needs CAP_NET_RAW, CAP_NET_ADMIN, CAP_BPF and CAP_IPC_LOCK in the network namespace of the interfaces, and the socket \
group as its own, primary or supplementary (or CAP_CHOWN, to give the socket to it). Drops every other capability \
before it accepts connections.

--history is the memory for each attachment: received packets stay in it until new ones need the room, so a capture \
may begin before it was requested. A packet takes its length and 16 bytes: 64 MiB are six seconds at 20,000 packets \
of 512 bytes a second. --history-time asks for a time instead, and --history then bounds the memory for it. `status` and `watch` show how far back it reaches. With \
--disk-history it reaches minutes or hours: all packets, with their payloads, are then stored on this machine.

Logs JSON lines on stderr. SIGTERM finishes all files, closes all interfaces, reverts \
NIC settings and exits 0.

Examples:
  trawl-captured serve
  trawl-captured serve --history 1Gi --socket-group 65532
  trawl-captured serve --history-time 30s --history 2Gi
  trawl-captured serve --disk-history 100Gi --disk-history-cut-off 64Ki

Exit codes: 0 stopped by a signal, 1 could not start, 2 wrong usage.")]
    Serve(ServeArgs),
    /// Record an interface into a pcapng file, without Kubernetes.
    #[command(after_help = "\
Examples:
  trawl-captured record --interface eth0 --filter 'host 192.0.2.7 and tcp port 443' \\
    -o web.pcapng
  trawl-captured record --interface mirror0 --exclusive --duration 1m --max-size 1Gi -o all.pcapng
  trawl-captured record --interface eth0 --pre 30s --wait --duration 10s -o crash.pcapng
  trawl-captured record -i tap0 -i tap1 -o both-directions.pcapng

--pre begins the file that long before the trigger. The trigger is now, or with --wait the moment at which you press \
Enter or send SIGUSR1. When the daemon of this machine has the interface attached, the daemon records, and --pre \
includes its history, in memory and on disk: `--pre 1m` right after an incident captures the incident. Otherwise there is no history yet: record \
opens the interface, keeps the last packets in memory (--history) and writes nothing to disk until the trigger; without \
--wait it collects packets for --pre first and then begins. The summary reports what is covered.

Ctrl-C ends the recording early and finishes the file. Filters are those of tcpdump; hosts and ports as numbers, because \
names are not resolved. The file opens in Wireshark, tshark, tcpdump and capinfos. The last lines account for \
every packet: received, written, and lost at each stage.

Exit codes: 0 the file is complete (duration over, size reached, or interrupted), 1 it could not begin or ended by an \
error, 2 wrong usage.")]
    Record(RecordArgs),
    /// Keep an interface attached to the daemon, so that recordings include what came before them.
    #[command(after_help = "\
Asks the daemon of this machine to receive from the interface and to keep its last packets in memory, until Ctrl-C or \
SIGTERM; the daemon closes the interface 30 s later, so that a restart of this command loses no history. Meanwhile \
`record --pre 1m` right after an incident captures the incident. Reports problems of the interface, and attaches it \
again when the daemon restarts.

The systemd unit trawl-attach@.service runs this command for an interface.

Examples:
  trawl-captured attach --interface mirror0 --exclusive --history 1Gi
  trawl-captured attach --interface eth0
  trawl-captured attach -i tap0 -i tap1 --history-time 1m

Exit codes: 0 ended by a signal, 1 the interface could not be attached, 2 wrong usage.")]
    Attach(AttachArgs),
    /// Run tcpdump, tshark, Suricata or another program that uses libpcap on the packets of an interface.
    #[command(after_help = "\
The program captures on the interface trawl0, which exists for it alone: a preloaded library reads the packets from shared \
memory. It runs without privileges, sees the time stamps of the capture files, and goes on when the daemon restarts. A slow \
program causes no packet loss in captures. The last line accounts for the packets of the feed. A Suricata without -l \
logs only alerts and statistics, to /var/log/trawl/INTERFACE, where they are private and rotated.

An interface that the daemon of this machine has attached is used as it is. Any other is attached. \
When no daemon runs, this command starts one, and then needs root.

Examples:
  trawl-captured feed -i mirror0 -- tcpdump -ni trawl0 port 53
  trawl-captured feed -i eth0 -- tshark -i trawl0
  trawl-captured feed -i mirror0 --exclusive --threads 4 --cut-off 1Mi -- \\
    suricata --pcap=trawl0 --runmode workers --set pcap.0.interface=trawl0 --set pcap.0.threads=4

Exit codes: the program's exit code, 1 it could not be started, 2 wrong usage.")]
    Feed(feed::FeedArgs),
    /// List, search and export the history on disk.
    #[command(
        subcommand,
        after_help = "\
The daemon keeps it when it is started with --disk-history. These commands read its files, as root, also while it does \
not run.

Examples:
  trawl-captured history list
  trawl-captured history find --from -10m --filter 'host 192.0.2.7'
  trawl-captured history export --from -10m --to now --filter 'host 192.0.2.7' -o incident.pcapng

Exit codes: 0 done, 1 failed or the history does not cover the window, 2 wrong usage."
    )]
    History(HistoryCommand),
    /// Show packet rates, losses and how far back the history reaches, live.
    #[command(after_help = "\
Without --interface it shows every interface that the daemon of this machine has attached. An --interface that the daemon \
has not attached is opened for this command. On a \
terminal the screen is redrawn; otherwise it prints one line per second and interface, with --json one object.

Examples:
  trawl-captured watch
  trawl-captured watch --interface eth0
  trawl-captured watch --json --for 10s | jq .packetsPerSecond

Columns: packets and bits per second; `ring` are packets lost because the ring was full, `nic` those lost in the NIC, \
`-` is not measured. `history` is how long before now a capture can begin.

Exit codes: 0 ended by Ctrl-C or --for, 1 failed, 2 wrong usage.")]
    Watch(WatchArgs),
    /// Check whether a NIC is set up for capture; changes nothing.
    #[command(after_help = "\
Each line shows a setting, the right value, and what the difference does to captures. The daemon corrects the settings of a \
mirror interface when it attaches it, and reverts them when it detaches it; it never changes a node's own interface. \
See docs/operate/nic-check.md.

Examples:
  trawl-captured check eth1
  trawl-captured check eth0 --node --json | jq '.items[] | select(.state == \"wrong\")'

Exit codes: 0 all good, 1 something is wrong, 2 the interface cannot be checked (or wrong usage), 3 nothing wrong was \
found and some settings could not be read. Losses that are not measured do not change the exit code.")]
    Check(CheckArgs),
    /// Test a NIC with two ports and a cable: are the bytes right, and is every lost packet counted?
    #[command(after_help = "\
Sends numbered frames of all sizes up to the MTU, with and without VLAN tags, and receives them into a capture file as the \
daemon does. Then it overloads the receiver, and searches for the highest lossless rate. Every frame must be in the file, \
unchanged, or counted as lost. The report has no addresses and no host names, so it can be attached to an issue.

It FLOODS THE LINK of --send, and refuses ports that this machine uses. It reverts the NIC settings that it changes, also \
after Ctrl-C. docs/operate/nic-check.md explains how to run it.

Examples:
  trawl-captured selftest --send eth2 --receive eth1
  trawl-captured selftest --send eth2 --receive eth1 --backend af-packet --json > report.json

Exit codes: 0 passed, 1 failed, 2 the test could not run (or wrong usage), 3 inconclusive: losses are not measured, the \
overload lost nothing, or the test ended early.")]
    Selftest(selftest::SelftestArgs),
    /// Print the status of the daemon of this node, as JSON.
    #[command(after_help = "\
Example:
  trawl-captured status | jq '.attachments[] | {tap: .tap.name, mode, counters, history}'

Exit codes: 0 the daemon answered, 1 it did not, 2 wrong usage.")]
    Status(StatusArgs),
    /// For the Helm chart: create the directories that the other pods of Trawl write to. One that exists is not changed.
    #[command(hide = true)]
    Directories {
        /// The directories.
        #[arg(value_name = "DIR", required = true)]
        directories: Vec<PathBuf>,
    },
    /// Print the completion script of a shell.
    #[command(after_help = "\
Example:
  trawl-captured completion bash > /etc/bash_completion.d/trawl-captured")]
    Completion { shell: clap_complete::Shell },
    /// Print the manual page.
    Man {
        /// Directory for one page per command; it must exist.
        #[arg(long, hide = true, value_name = "DIR")]
        directory: Option<PathBuf>,
    },
}

impl Command {
    /// Ring options and daemon socket of commands that open interfaces.
    pub fn ring(&self) -> Option<(&RingArgs, &Path)> {
        match self {
            Self::Serve(args) => Some((&args.ring, &args.socket)),
            Self::Record(args) => Some((&args.ring, &args.daemon.socket)),
            Self::Watch(args) => Some((&args.ring, &args.daemon.socket)),
            Self::Selftest(args) => Some((&args.ring, &args.daemon.socket)),
            _ => None,
        }
    }
}

/// Where the daemon of this machine listens.
#[derive(Debug, Args)]
pub(crate) struct SocketArgs {
    /// Where the daemon listens.
    #[arg(long, value_name = "PATH", default_value = DEFAULT_SOCKET)]
    pub socket: PathBuf,
}

/// Whether a command shares the interface that it opens.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct SharingArgs {
    /// Take every frame away from this machine and its other programs, with AF_XDP. That is fastest, and right for a port
    /// that only receives mirrored traffic. Without it, the interface is shared, and its frames are copied (AF_PACKET).
    #[arg(long, requires = "interface")]
    pub exclusive: bool,
    /// Share the interface even if it has another process's XDP program, which may take the frames first.
    #[arg(long, requires = "interface", conflicts_with = "exclusive")]
    pub node: bool,
}

/// Options of the receive rings.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct RingArgs {
    /// Memory for the packet history of each tap: 0 to 4Gi, or auto for a share of the machine's memory. With
    /// --history-time and without this option it is auto.
    #[arg(long, env = "TRAWL_HISTORY", value_name = "SIZE", default_value = DEFAULT_HISTORY, value_parser = memory::SizeParser)]
    pub history: HistorySize,
    /// Keep packets in memory for this long, 1s to 24h, as far as --history allows. Without it they stay as long as there
    /// is room.
    #[arg(long, env = "TRAWL_HISTORY_TIME", value_name = "TIME", value_parser = memory::parse_time)]
    pub history_time: Option<Duration>,
    /// The most memory in which each tap keeps the starts of flows and slow flows, which reach much further back than
    /// --history: 0 to 4Gi. The default is twice that history, but at most 64Mi more than it.
    #[arg(long, env = "TRAWL_FLOW_HISTORY", value_name = "SIZE", value_parser = quantity::parse_history_size)]
    pub flow_history: Option<u64>,
    /// Receive threads for a node's own interface, 1 to 64; a mirror interface has one for each of its queues. A tap
    /// never has more receive threads than there are cores.
    #[arg(long, hide = true, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=64))]
    pub node_threads: u32,
    /// How mirror interfaces are read. The default is af-xdp if the NIC supports zero-copy, and otherwise the backend that
    /// keeps the frames unchanged and receives more of them. The status names af-xdp by its mode: zero-copy, copy or generic.
    #[arg(long, value_parser = backend_parser(), conflicts_with = "busy_poll")]
    pub backend: Option<Backend>,
    /// Poll a mirror interface, this many microseconds at a time, instead of waiting for interrupts: less delay, and each
    /// receive thread takes a whole CPU. Defers the interrupts of the NIC where /sys is writable.
    #[arg(long, env = "TRAWL_BUSY_POLL", value_name = "MICROSECONDS", value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub busy_poll: Option<u32>,
    /// CPUs for receive threads, such as 2,4-7: each thread stays on one of them. Without this option the kernel distributes
    /// the threads, which is better unless nothing else runs on these CPUs.
    #[arg(long, value_name = "LIST")]
    pub cpus: Option<CpuList>,
}

impl RingArgs {
    /// The ring options, without the limits of the history.
    pub fn ring_options(&self) -> RingOptions {
        RingOptions {
            flow_history_bytes: self.flow_history,
            node_threads: self.node_threads,
            busy_poll_us: self.busy_poll,
            backend: self.backend,
            ..RingOptions::default()
        }
    }

    pub fn history_limits(&self) -> HistoryLimits {
        HistoryLimits {
            size: self.history,
            time: self.history_time,
        }
    }

    /// Names the given options, for an interface that the daemon has opened with its own. `None` when none was given.
    pub fn ignored_note(&self) -> Option<String> {
        let options = [
            ("--history", !matches!(self.history, HistorySize::Unstated(_))),
            ("--history-time", self.history_time.is_some()),
            ("--flow-history", self.flow_history.is_some()),
            ("--node-threads", self.node_threads != 1),
            ("--backend", self.backend.is_some()),
            ("--busy-poll", self.busy_poll.is_some()),
            ("--cpus", self.cpus.is_some()),
        ];
        let given: Vec<_> = options
            .iter()
            .filter(|(_, given)| *given)
            .map(|(name, _)| *name)
            .collect();
        (!given.is_empty()).then(|| {
            format!(
                "note: ignoring {}: the daemon has opened the interface with its own options",
                given.join(", ")
            )
        })
    }
}

fn backend_parser() -> impl TypedValueParser<Value = Backend> {
    PossibleValuesParser::new(["af-xdp", "af-packet"]).map(|name| match name.as_str() {
        "af-xdp" => Backend::AfXdp,
        _ => Backend::AfPacket,
    })
}

#[derive(Debug, Args)]
pub(crate) struct ServeArgs {
    /// Where to listen; the directory must exist.
    #[arg(long, value_name = "PATH", default_value = DEFAULT_SOCKET)]
    pub socket: PathBuf,
    /// Group that may use the socket (mode 0660); its members must have it as primary group.
    #[arg(long, value_name = "GID", default_value_t = 65532)]
    pub socket_group: u32,
    /// Stop when the process that started this one ends, also when that is killed.
    #[arg(long, hide = true)]
    pub stop_with_parent: bool,
    /// Leave 32 KiB of the size limit of each capture on a node interface free, for the names of pods.
    #[arg(long, hide = true, env = "TRAWL_POD_NAMES")]
    pub pod_names: bool,
    #[command(flatten)]
    pub logs: LogArgs,
    #[command(flatten)]
    pub ring: RingArgs,
    #[command(flatten)]
    pub disk: DiskArgs,
    #[command(flatten)]
    pub archive: archive::ArchiveArgs,
}

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    pub daemon: SocketArgs,
}

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// Interface to check.
    #[arg(value_name = "IF")]
    pub interface: InterfaceName,
    /// The machine uses this interface itself, so other settings are right for it.
    #[arg(long)]
    pub node: bool,
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct AttachArgs {
    /// Interface to attach. Repeat it for each port of a network TAP: their packets are merged in time order.
    #[arg(long, short, value_name = "IF", required = true)]
    pub interface: Vec<InterfaceName>,
    #[command(flatten)]
    pub sharing: SharingArgs,
    /// Memory for packet history, 0 to 4Gi; without it, the daemon's `serve --history` applies.
    #[arg(long, value_name = "SIZE", value_parser = quantity::parse_history_size)]
    pub history: Option<u64>,
    /// Keep packets in memory for this long, 1s to 24h, as far as the memory allows; without it, the daemon's
    /// `serve --history-time` applies.
    #[arg(long, value_name = "TIME", value_parser = memory::parse_time)]
    pub history_time: Option<Duration>,
    #[command(flatten)]
    pub daemon: SocketArgs,
}

#[derive(Debug, Args)]
pub(crate) struct WatchArgs {
    /// Interface to watch; without it, all that the daemon has attached. Repeat it for each port of a network TAP.
    #[arg(long, short, value_name = "IF")]
    pub interface: Vec<InterfaceName>,
    #[command(flatten)]
    pub sharing: SharingArgs,
    /// Print one JSON object per second and interface.
    #[arg(long)]
    pub json: bool,
    /// Stop after this time: 500ms, 10s, 1m30s.
    #[arg(long = "for", value_name = "TIME", value_parser = trawl_text::parse_duration)]
    pub length: Option<Duration>,
    /// Open the interface without asking the daemon.
    #[arg(long, requires = "interface")]
    pub alone: bool,
    #[command(flatten)]
    pub daemon: SocketArgs,
    #[command(flatten)]
    pub ring: RingArgs,
}

#[derive(Debug, Args)]
pub(crate) struct RecordArgs {
    /// Interface to record. Repeat it for each port of a network TAP: their packets are merged in time order.
    #[arg(long, short, value_name = "IF", required = true)]
    pub interface: Vec<InterfaceName>,
    #[command(flatten)]
    pub sharing: SharingArgs,
    /// Record only packets that match; without it, all.
    #[arg(long, short, value_name = "EXPR")]
    pub filter: Option<String>,
    /// Test only the outermost packet of a tunnel or another encapsulation, not the packets inside.
    #[arg(long, requires = "filter")]
    pub no_tunnels: bool,
    /// The default.
    #[arg(long, hide = true, requires = "filter", conflicts_with = "no_tunnels")]
    pub tunnels: bool,
    /// Write frames once that arrive twice within 5 ms, as from switches that mirror both directions of their ports.
    #[arg(long)]
    pub drop_duplicates: bool,
    /// How long after the trigger, 1ms to 1h: 500ms, 10s, 1m30s.
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = trawl_text::parse_duration)]
    pub duration: Duration,
    /// How large the file may become, 1Mi to 1Gi.
    #[arg(long, value_name = "SIZE", default_value = "50Mi", value_parser = quantity::parse_size)]
    pub max_size: u64,
    /// Bytes kept of each packet: 0 for all, or 64 to 262144.
    #[arg(long, value_name = "BYTES", default_value_t = 0)]
    pub snaplen: u32,
    /// How long before the trigger the file begins, up to 24h.
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = trawl_text::parse_duration)]
    pub pre: Duration,
    /// Wait for Enter or SIGUSR1 as the trigger, instead of starting at once.
    #[arg(long)]
    pub wait: bool,
    /// File to write; must not exist.
    #[arg(long, short, value_name = "FILE")]
    pub output: PathBuf,
    /// Open the interface without asking the daemon.
    #[arg(long)]
    pub alone: bool,
    #[command(flatten)]
    pub daemon: SocketArgs,
    #[command(flatten)]
    pub ring: RingArgs,
}
