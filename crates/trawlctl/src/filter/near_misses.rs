//! The packets that a filter does not match, although they may belong to the flow that it is meant for.

use std::collections::BTreeMap;

use trawl_filter::decode::Problem;
use trawl_filter::{Filter, Options};
use trawl_pcapng::Packet;

use trawl_client::Failure;

pub struct NearMisses {
    /// The same filter without `--no-tunnels`, if that was given.
    with_tunnels: Option<Filter>,
    in_tunnels: u64,
    undecoded: BTreeMap<Problem, u64>,
}

impl NearMisses {
    pub fn new(expression: &str, options: Options) -> Result<Self, Failure> {
        let wider = Options {
            tunnels: true,
            ..options
        };
        let with_tunnels =
            (!options.tunnels && !options.literal).then(|| super::compiled(expression, &wider));
        Ok(Self {
            with_tunnels: with_tunnels.transpose()?.map(|compiled| compiled.filter),
            in_tunnels: 0,
            undecoded: BTreeMap::new(),
        })
    }

    /// Takes a packet that did not match, and its Ethernet frame.
    pub fn add(&mut self, packet: &Packet, frame: &[u8]) {
        if self
            .with_tunnels
            .as_ref()
            .is_some_and(|filter| filter.matches(frame, packet.wire_length))
        {
            self.in_tunnels += 1;
        } else if let Some(problem) = trawl_view::flow::problem(packet, frame) {
            *self.undecoded.entry(problem).or_default() += 1;
        }
    }

    pub fn warnings(&self) -> impl Iterator<Item = String> {
        let in_tunnels = (self.in_tunnels > 0)
            .then(|| format!("{} more packets match without --no-tunnels", self.in_tunnels));
        let undecoded = self.undecoded.iter();
        in_tunnels.into_iter().chain(
            undecoded.map(|(problem, packets)| format!("{packets} packets that do not match have {problem}")),
        )
    }
}
