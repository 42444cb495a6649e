//! Decides whether every packet and every alert is accounted for.

use serde::Serialize;
use trawl_control::AttachmentStatus;

use crate::sender::Sent;

/// The analyzers, as the sensor names them. The feed of each has this name and a 0.
pub const ANALYZERS: [&str; 2] = ["suricata", "zeek"];

/// The packets that came to one place, and what became of them. `None` is a count that was not reported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Account {
    pub place: String,
    pub offered: u64,
    pub delivered: Option<u64>,
    pub lost: Option<u64>,
}

impl Account {
    pub fn problem(&self) -> Option<String> {
        let Self { place, offered, .. } = self;
        let (Some(delivered), Some(lost)) = (self.delivered, self.lost) else {
            return Some(format!("{place}: a count is missing"));
        };
        (delivered + lost != *offered).then(|| {
            format!("{place}: {offered} were offered, but {delivered} delivered and {lost} counted as lost")
        })
    }
}

/// All counts at one time. They agree only when nothing is on its way.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Counts {
    pub sent: Sent,
    pub daemon: AttachmentStatus,
    /// The packets that each of [`ANALYZERS`] has processed, by its own log.
    pub analyzed: [Option<u64>; 2],
    pub observed_alerts: u64,
    pub observed_severe_alerts: u64,
    /// The alerts to which the policy was applied.
    pub decided_alerts: u64,
}

impl Counts {
    /// The accounts that the daemon keeps. A loss in the NIC that is not measured explains no packet.
    pub fn daemon_accounts(&self) -> Vec<Account> {
        let (counters, disk) = (self.daemon.counters, self.daemon.disk_history.as_ref());
        let mut accounts = vec![
            Account {
                place: "ring and NIC".into(),
                offered: self.sent.frames,
                delivered: Some(counters.packets),
                lost: counters
                    .dropped_ring
                    .map(|ring| ring + counters.dropped_nic.unwrap_or(0)),
            },
            Account {
                place: "history on disk".into(),
                offered: counters.packets,
                delivered: disk.map(|disk| disk.packets),
                lost: disk.map(|disk| disk.lost),
            },
        ];
        accounts.extend(ANALYZERS.map(|name| {
            let mut feeds = self.daemon.feeds.iter();
            let feed = feeds.find(|feed| feed.interface == format!("{name}0"));
            Account {
                place: format!("feed of {name}"),
                offered: counters.packets,
                delivered: feed.and_then(|feed| Some(feed.rings?.read)),
                lost: feed.map(|feed| feed.dropped),
            }
        }));
        accounts
    }

    /// Those of the daemon, of the analyzers and of the alerts.
    pub fn accounts(&self) -> Vec<Account> {
        let mut accounts = self.daemon_accounts();
        let [ring, _, suricata, zeek] = [0, 1, 2, 3].map(|at| accounts[at].clone());
        let lost_before_suricata = ring.lost.unwrap_or(0) + suricata.lost.unwrap_or(0);
        for ((name, feed), analyzed) in ANALYZERS.iter().zip([suricata, zeek]).zip(self.analyzed) {
            accounts.push(Account {
                place: format!("{name}, by its own log"),
                offered: feed.delivered.unwrap_or(0),
                delivered: analyzed,
                lost: Some(0),
            });
        }
        accounts.push(alerts(
            self.sent.alerts,
            self.observed_alerts,
            lost_before_suricata,
        ));
        accounts.push(Account {
            place: "alerts, decided by the policy".into(),
            offered: self.observed_alerts,
            delivered: Some(self.decided_alerts),
            lost: Some(0),
        });
        accounts
    }
}

/// It is not known which packets were lost, so each one may have raised an alert.
fn alerts(sent: u64, observed: u64, lost_packets: u64) -> Account {
    Account {
        place: "alerts, observed by the sensor".into(),
        offered: sent,
        delivered: Some(observed),
        lost: Some(sent.saturating_sub(observed).min(lost_packets)),
    }
}

pub fn problems(accounts: &[Account]) -> Vec<String> {
    accounts.iter().filter_map(Account::problem).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// 1000 frames with 10 alerts, and a loss at each place.
    fn counts() -> Counts {
        let feed = |name, read: u64| {
            json!({"interface": name, "packets": read, "bytes": 0, "dropped": 990 - read,
                   "rings": {"count": 1, "read": read}})
        };
        let daemon = json!({
            "tap": {"namespace": "local", "name": "near0", "uid": "1"},
            "source": {"type": "MirrorInterface", "value": {"interface": "near0", "promiscuous": true}},
            "ifindex": 2, "mode": "copy", "modeProved": true, "modeRefusals": [], "linkUp": true,
            "attachedAtNs": 1, "activeCaptures": 0,
            "counters": {"packets": 990, "bytes": 0, "droppedRing": 7, "droppedNic": 3},
            "diskHistory": {"bytes": 0, "budgetBytes": 0, "indexBytes": 0, "isRecording": true,
                            "packets": 900, "lost": 90, "cutOff": 0},
            "feeds": [feed("zeek0", 500), feed("suricata0", 980)],
        });
        Counts {
            sent: Sent {
                frames: 1000,
                alerts: 10,
                severe_alerts: 0,
            },
            daemon: serde_json::from_value(daemon).unwrap(),
            analyzed: [Some(980), Some(500)],
            observed_alerts: 9,
            observed_severe_alerts: 0,
            decided_alerts: 9,
        }
    }

    fn places(change: impl FnOnce(&mut Counts)) -> Vec<String> {
        let mut counts = counts();
        change(&mut counts);
        let wrong = counts.accounts().into_iter().filter(|a| a.problem().is_some());
        wrong.map(|account| account.place).collect()
    }

    #[test]
    fn counted_losses_are_accounted_for() {
        assert_eq!(places(|_| {}), [""; 0]);
    }

    #[test]
    fn one_packet_too_few_or_too_many_is_found_at_its_place() {
        assert_eq!(places(|c| c.sent.frames += 1), ["ring and NIC"]);
        assert_eq!(places(|c| c.sent.frames -= 1), ["ring and NIC"]);
        assert_eq!(
            places(|c| c.daemon.disk_history.as_mut().unwrap().lost -= 1),
            ["history on disk"]
        );
        assert_eq!(places(|c| c.daemon.feeds[0].dropped += 1), ["feed of zeek"]);
        assert_eq!(
            places(|c| c.analyzed[0] = Some(979)),
            ["suricata, by its own log"]
        );
        assert_eq!(
            places(|c| c.decided_alerts -= 1),
            ["alerts, decided by the policy"]
        );
    }

    #[test]
    fn an_absent_count_is_not_zero() {
        assert_eq!(places(|c| c.daemon.counters.dropped_nic = None), ["ring and NIC"]);
        assert_eq!(places(|c| c.daemon.disk_history = None), ["history on disk"]);
        assert_eq!(places(|c| c.analyzed[1] = None), ["zeek, by its own log"]);
    }

    #[test]
    fn only_lost_packets_explain_missing_alerts() {
        assert_eq!(alerts(10, 8, 2).problem(), None);
        assert!(alerts(10, 8, 1).problem().is_some());
        assert!(alerts(10, 11, 5).problem().is_some());
    }
}
