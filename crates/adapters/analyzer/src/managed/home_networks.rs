//! Notices when almost no traffic is to or from the home networks. Most rules of Suricata cannot fire then.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::Duration;

use tokio::sync::watch;
use trawl_api::Network;
use trawl_control::Feature;

use super::content::ContentState;
use super::context::{Context, Link};

const INTERVAL: Duration = Duration::from_secs(2);
/// With fewer new packets the daemon's sample is mostly the one before.
const MIN_NEW_PACKETS: u64 = 64;
const MIN_SAMPLES: usize = 100;
const MAX_SAMPLES: usize = 2000;

/// Source and destination of the newest sampled packets.
#[derive(Debug, Default)]
struct Samples(VecDeque<[IpAddr; 2]>);

impl Samples {
    fn add(&mut self, new: Vec<[IpAddr; 2]>) {
        // Every link has such chatter, whatever its networks are.
        self.0
            .extend(new.into_iter().filter(|[_, to]| !to.is_multicast()));
        self.0.drain(..self.0.len().saturating_sub(MAX_SAMPLES));
    }

    fn miss(&self, home: &[Network]) -> bool {
        let is_home = |address: &IpAddr| home.iter().any(|network| network.contains(*address));
        let matching = self.0.iter().filter(|pair| pair.iter().any(is_home)).count();
        self.0.len() >= MIN_SAMPLES && matching * 100 < self.0.len()
    }
}

/// Never returns.
pub async fn watch(
    context: &Context,
    tap: watch::Receiver<Link>,
    content: watch::Receiver<ContentState>,
    is_missed: &watch::Sender<bool>,
) {
    let (mut samples, mut sampled_at) = (Samples::default(), 0u64);
    loop {
        tokio::time::sleep(INTERVAL).await;
        let (packets, can_sample) = {
            let tap = tap.borrow();
            (tap.packets, tap.has(Feature::SampleAddresses) == Some(true))
        };
        if can_sample
            && packets.abs_diff(sampled_at) >= MIN_NEW_PACKETS
            && let Ok(new) = context.captured.sample_addresses(context.tap.clone()).await
        {
            samples.add(new);
            sampled_at = packets;
        }
        let home = content.borrow().home_networks.clone();
        is_missed.send_replace(home.is_some_and(|home| samples.miss(&home)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn home_is_missed_below_one_percent_of_enough_unicast() {
        let (home, mut samples) = ([Network::parse("10.0.0.0/8").unwrap()], Samples::default());
        let mut misses_after = |count, pair: [&str; 2]| {
            samples.add(vec![pair.map(|address| address.parse().unwrap()); count]);
            samples.miss(&home)
        };
        assert!(!misses_after(500, ["fe80::1", "ff02::1"]));
        assert!(!misses_after(99, ["192.0.2.1", "198.51.100.1"]));
        assert!(misses_after(900, ["192.0.2.1", "198.51.100.1"]));
        assert!(misses_after(5, ["192.0.2.1", "10.0.0.1"]));
        assert!(!misses_after(10, ["10.0.0.1", "192.0.2.1"]));
    }
}
