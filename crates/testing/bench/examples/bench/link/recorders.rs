//! Compares the history on disk with Stenographer, netsniff-ng and tcpdump.

use super::results::{Goal, Ratio, Results, Round, Row};
use super::rounds::interleave;
use super::sender::Traffic;
use super::setup::Setup;
use super::{DISK, RATE, stenographer};
use crate::measure::count;
use crate::peers::Peer;
use crate::results::median;
use crate::{Arguments, Outcome};

#[derive(Clone, Copy)]
enum Recorder {
    Stenographer,
    Pcap(Peer),
}

const RECORDERS: [Recorder; 3] = [
    Recorder::Stenographer,
    Recorder::Pcap(Peer::Netsniff),
    Recorder::Pcap(Peer::Tcpdump),
];

pub fn run(arguments: &Arguments, results: &mut Results) -> Outcome<()> {
    for (queues, title, recorders) in [
        (1, "1 queue", &RECORDERS[..]),
        (2, "2 queues", &RECORDERS),
        (8, "8 queues on one core", &[]),
    ] {
        let rows = measure(queues, recorders, arguments)?;
        let speed = |row: &Row| median(&row.rounds, Round::gbit_per_cpu_second);
        if let Some(best) = rows[1..].iter().max_by(|a, b| speed(a).total_cmp(&speed(b))) {
            let work = format!("bits per CPU second to disk, {title}: against {}", best.name);
            let ratio = Ratio::of(
                work,
                [&rows[0], best],
                Round::gbit_per_cpu_second,
                Goal::AtLeast(1.2),
            );
            results.ratios.push(ratio);
        }
        results.add_costs(format!("the mix to disk, {title}"), rows);
    }
    Ok(())
}

/// The first row is the daemon's.
fn measure(queues: usize, recorders: &[Recorder], arguments: &Arguments) -> Outcome<Vec<Row>> {
    let daemon = Setup::with_daemon(&arguments.captured, &[DISK], queues, Traffic::Mix, arguments)?;
    let (mut setups, mut writers) = (vec![daemon], vec![]);
    for recorder in recorders {
        let mut setup = Setup::without_daemon(queues, arguments)?;
        let writer = match recorder {
            Recorder::Stenographer => stenographer::start(&setup.network, queues)?,
            Recorder::Pcap(peer) => peer.start(&setup.network, &setup.network.path("packets"), "", 1)?,
        };
        setup.programs.push(writer.child.id());
        setups.push(setup);
        writers.push(writer);
    }
    let rounds = interleave(&mut setups, RATE, arguments)?;
    let mut losses = vec![("trawl-captured", setups[0].lost()?)];
    for (recorder, mut writer) in recorders.iter().zip(writers) {
        let (name, stored) = match recorder {
            // Its last block is on disk by now. It is killed afterwards, because it can hang on SIGINT.
            Recorder::Stenographer => ("Stenographer", stenographer::count(&writer.file, queues)?),
            Recorder::Pcap(peer) => {
                writer.finish()?;
                (peer.name(), count(&writer.file)?)
            }
        };
        losses.push((name, setups[0].sender.total.saturating_sub(stored)));
    }
    let rows = losses.into_iter().zip(rounds);
    Ok(rows
        .map(|((name, lost), rounds)| Row {
            name: name.into(),
            rounds,
            lost,
        })
        .collect())
}
