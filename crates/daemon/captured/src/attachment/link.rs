//! One interface of an attachment: its queues, its NIC settings, and whether its frames arrive.

use std::io;
use std::ops::Range;
use std::time::Instant;

use parking_lot::Mutex;
use trawl_control::{CaptureMode, Counters, InterfaceStatus, NicVerdict, Omission, OmissionCause};
use trawl_dataplane::nic::{self, Purpose, Repairs};
use trawl_dataplane::sys::interface_state::{self, InterfaceState};
use trawl_dataplane::{Engine, InterfaceName, clock};

use super::changes::{Action, OpenedInterface};
use super::outages::{LinkSample, Outages};
use super::silence::SilenceDetector;
use super::stall::{Finding, FrameCounts, StallDetector, interface_packets};
use super::totals::Totals;
use crate::attachment::mirror_lock::MirrorLock;
use crate::attachment::open::{LosingMode, OpenInterface};

pub(super) struct Link {
    pub name: InterfaceName,
    pub opened: OpenedInterface,
    /// Among those of the engine.
    pub queues: Range<usize>,
    pub mode: CaptureMode,
    /// Whether the other backend could read the interface too.
    pub has_alternative: bool,
    pub totals: Mutex<Totals>,
    stalls: Mutex<Vec<StallDetector>>,
    silence: Mutex<SilenceDetector>,
    pub outages: Mutex<Outages>,
    opened_at_ns: u64,
    nic: Mutex<Vec<NicVerdict>>,
    repairs: Mutex<Option<Repairs>>,
    mirror_lock: Mutex<Option<MirrorLock>>,
}

/// What a check of one interface found.
#[derive(Clone, Debug)]
pub(super) struct LinkCheck {
    pub is_up: bool,
    pub action: Action,
    /// What is wrong beside the reason of the action.
    pub problem: Option<String>,
}

/// What the closed rings of an interface have counted.
pub(super) struct FormerCounts {
    pub totals: Totals,
    /// The last counters of those rings.
    pub last: Counters,
    pub outages: Outages,
}

/// Whether frames reach the rings.
struct RingCheck {
    action: Action,
    /// Set when frames may not reach them.
    suspicion: Option<String>,
}

impl Link {
    /// `state` has the XDP program that the interface has with its rings open. `former` belongs to the rings that
    /// these replace.
    pub fn new(
        name: InterfaceName,
        mut state: InterfaceState,
        opened: OpenInterface,
        engine: &Engine,
        opened_at_ns: u64,
        former: Option<FormerCounts>,
    ) -> Self {
        let mut totals = Totals::new(opened_at_ns, state.index);
        totals.align(
            interface_packets(&name),
            engine.counters_of(opened.queues.clone()),
        );
        let mut outages = Outages::default();
        if let Some(former) = former {
            totals = totals.after(former.totals, former.last);
            outages = former.outages;
        }
        let (repairs, lock) = opened.mirror.map(|mirror| (mirror.repairs, mirror.lock)).unzip();
        // The rings were opened for the raised MTU, so that is no reason to reopen them.
        state.mtu = repairs
            .as_ref()
            .and_then(Repairs::raised_mtu)
            .unwrap_or(state.mtu);
        Self {
            name,
            opened: OpenedInterface {
                state,
                is_mirror: lock.is_some(),
                uses_af_xdp: opened.mode != CaptureMode::AfPacket,
            },
            queues: opened.queues,
            mode: opened.mode,
            has_alternative: opened.has_alternative,
            totals: Mutex::new(totals),
            stalls: Mutex::default(),
            silence: Mutex::default(),
            outages: Mutex::new(outages),
            opened_at_ns,
            nic: Mutex::default(),
            repairs: Mutex::new(repairs),
            mirror_lock: Mutex::new(lock),
        }
    }

    /// The counters of its present rings.
    pub fn ring_counters(&self, engine: &Engine) -> Counters {
        engine.counters_of(self.queues.clone())
    }

    pub fn status(&self, engine: &Engine, checked: Option<&LinkCheck>) -> InterfaceStatus {
        InterfaceStatus {
            name: self.name.to_string(),
            ifindex: self.opened.state.index,
            mode: self.mode,
            link_up: checked.is_some_and(|checked| checked.is_up),
            counters: self.totals.lock().with(self.ring_counters(engine)),
            problem: checked.and_then(|checked| checked.problem.clone()),
        }
    }

    pub fn nic(&self) -> Vec<NicVerdict> {
        self.nic.lock().clone()
    }

    /// Checks the NIC settings again. Blocks.
    pub fn check_nic(&self, engine: &Engine) {
        let verdicts = match self.repairs.lock().as_ref() {
            Some(repairs) => {
                let mut verdicts = repairs.check(self.mode, engine.tagged_frames_of(self.queues.clone()));
                verdicts.push(nic::loss_verdict(&self.name, Purpose::Mirror));
                verdicts
            }
            None if self.opened.is_mirror => nic::check(&self.name, Purpose::Mirror),
            None => nic::check(&self.name, Purpose::Node),
        };
        *self.nic.lock() = verdicts;
    }

    /// Hands its NIC settings to the next opening, which compares the receive modes.
    pub fn take_losing_mode(&self) -> LosingMode {
        LosingMode {
            mode: self.mode,
            repairs: self.repairs.lock().take(),
        }
    }

    /// Reverts the NIC settings and unlocks the interface. Call it when the rings are closed.
    pub fn restore(&self) {
        let repairs = self.repairs.lock().take();
        for problem in repairs.into_iter().flat_map(Repairs::undo) {
            tracing::warn!(interface = %self.name, problem, "cannot revert a NIC setting");
        }
        self.mirror_lock.lock().take();
    }

    /// Reads the state of the interface, and notes whether its link was down. `None` when it is gone.
    pub fn poll(&self, engine: &Engine) -> io::Result<Option<InterfaceState>> {
        // Locked first, so that the samples of two callers stay in order.
        let mut outages = self.outages.lock();
        let state = interface_state::by_index(self.opened.state.index)?;
        outages.add(LinkSample {
            at_ns: clock::realtime_ns(),
            is_up: state.as_ref().is_some_and(|state| state.up),
            carrier_changes: state.as_ref().and_then(|state| state.carrier_changes),
            last_packet_ns: engine.last_packet_of(self.queues.clone()),
        });
        Ok(state)
    }

    /// Its outages within a window.
    pub fn omissions(&self, window: &Range<u64>, is_only_link: bool) -> Vec<Omission> {
        let outages = self.outages.lock();
        let down = if is_only_link {
            OmissionCause::LinkDown
        } else {
            OmissionCause::InterfaceDown
        };
        let kinds = [
            (&outages.down, down),
            (&outages.silent, OmissionCause::InterfaceSilent),
        ];
        let omissions = kinds.into_iter().flat_map(|(periods, cause)| {
            periods.within(window.clone()).map(move |period| Omission {
                cause,
                from_ns: period.start,
                until_ns: period.end,
                interface: Some(self.name.to_string()),
                packets: None,
            })
        });
        omissions.collect()
    }

    /// Compares the interface with what was opened.
    pub fn check_open(&self, engine: &Engine) -> io::Result<LinkCheck> {
        let now = self.poll(engine)?;
        let is_up = now.as_ref().is_some_and(|now| now.up);
        let mut action = self.opened.compare(now.as_ref());
        let foreign = now.as_ref().and_then(|now| self.opened.foreign_program(now));
        let mut suspicion = None;
        if action == Action::Keep {
            RingCheck { action, suspicion } = self.check_rings(engine, foreign.is_some());
        }
        if action == Action::Keep && suspicion.is_none() {
            self.align_node_totals(engine);
        }
        let (name, silence) = (&self.name, self.check_silence(engine));
        let last_packet_ns = engine.last_packet_of(self.queues.clone()).max(self.opened_at_ns);
        let silent_since_ns = (is_up && silence.is_some()).then_some(last_packet_ns + 1);
        self.outages
            .lock()
            .set_silent(silent_since_ns, clock::realtime_ns());
        let problem = match is_up {
            true => suspicion.or(silence),
            false => Some(format!(
                "link of {name} is down; set it up with `ip link set {name} up` and check the cable"
            )),
        };
        Ok(LinkCheck {
            is_up,
            action,
            problem,
        })
    }

    /// The problem is what keeps its closed rings from being opened again.
    pub fn check_closed(&self) -> io::Result<LinkCheck> {
        let opened = interface_state::by_index(self.opened.state.index)?;
        let named = interface_state::by_name(&self.name)?;
        Ok(LinkCheck {
            is_up: named.as_ref().is_some_and(|now| now.up),
            action: Action::Keep,
            problem: self.opened.obstacle(opened.as_ref(), named.as_ref()),
        })
    }

    fn check_silence(&self, engine: &Engine) -> Option<String> {
        let before = self.queues.start;
        let others = [0..before, self.queues.end..engine.queues().len()]
            .map(|queues| engine.counters_of(queues).packets);
        let own = self.ring_counters(engine).packets;
        let is_silent = self
            .silence
            .lock()
            .is_silent(own, others.iter().sum(), Instant::now());
        is_silent.then(|| {
            format!(
                "{} is silent while the rest of its tap receives, so one direction may be missing; check its cable and its port on the TAP",
                self.name
            )
        })
    }

    /// Each count of frames before a ring, with the frames that came out of the ring. What the interface counts says
    /// nothing about the rings when an XDP program filters before them.
    fn frame_counts(&self, engine: &Engine, filtered: bool) -> Vec<Option<FrameCounts>> {
        let received = |c: &Counters| c.packets + c.dropped_ring.unwrap_or_default();
        let interface = interface_packets(&self.name)
            .filter(|_| !filtered)
            .map(|offered| FrameCounts {
                offered,
                received: received(&self.ring_counters(engine)),
            });
        let queues = engine.queues();
        let queues = queues[self.queues.clone()].iter().map(|queue| {
            queue.offered.map(|offered| FrameCounts {
                offered,
                received: received(&queue.counters),
            })
        });
        std::iter::once(interface).chain(queues).collect()
    }

    fn check_rings(&self, engine: &Engine, filtered: bool) -> RingCheck {
        let name = &self.name;
        if engine.has_ended() {
            let reason = format!("receiving on {name} ended unexpectedly");
            return RingCheck {
                action: Action::Reopen(reason),
                suspicion: None,
            };
        }
        let counts = self.frame_counts(engine, filtered);
        let mut stalls = self.stalls.lock();
        stalls.resize_with(counts.len(), StallDetector::default);
        let findings: Vec<_> = counts
            .iter()
            .zip(stalls.iter_mut())
            .filter_map(|(counts, stall)| counts.map(|counts| stall.check(counts)))
            .collect();
        let message = format!("frames arrive at {name} and none of them reaches trawl-captured");
        if findings.contains(&Finding::Stalled) {
            RingCheck {
                action: Action::Reopen(message),
                suspicion: None,
            }
        } else if findings.contains(&Finding::Suspect) {
            RingCheck {
                action: Action::Keep,
                suspicion: Some(message),
            }
        } else {
            RingCheck {
                action: Action::Keep,
                suspicion: None,
            }
        }
    }

    /// The rings of a node interface also count sent and merged frames, so its counts drift apart while they receive.
    fn align_node_totals(&self, engine: &Engine) {
        let second_ago = clock::realtime_ns().saturating_sub(1_000_000_000);
        if !self.opened.is_mirror && engine.last_packet_of(self.queues.clone()) > second_ago {
            self.totals
                .lock()
                .align(interface_packets(&self.name), self.ring_counters(engine));
        }
    }
}
