//! The status of an attachment, from those of its interfaces.

use trawl_control::{AttachmentStatus, Counters, InterfaceStatus, NicLossKinds, NicVerdict, QueueStatus};
use trawl_dataplane::clock;

use super::Attachment;

impl Attachment {
    pub fn status(&self) -> AttachmentStatus {
        let state = self.state.lock();
        let (checks, problem, closed) = (state.links.clone(), state.problem.clone(), state.closed.is_some());
        drop(state);
        let links = self.links.iter().enumerate();
        let interfaces = Vec::from_iter(links.map(|(at, link)| link.status(&self.engine, checks.get(at))));
        AttachmentStatus {
            max_silence_ms: None,
            never_record: self.engine.exclusion().map(|own| own.text().into()),
            exclusion: self.engine.exclusion_status(),
            tap: self.tap.clone(),
            source: self.interfaces.source.clone(),
            ifindex: interfaces[0].ifindex,
            mode: self.engine.mode(),
            mode_proved: self
                .links
                .iter()
                .all(|link| link.ring_counters(&self.engine).packets > 0),
            mode_refusals: self.engine.mode_refusals().to_vec(),
            link_up: interfaces.iter().all(|one| one.link_up),
            attached_at_ns: self.links[0].totals.lock().since_ns,
            last_packet_ns: self.engine.last_packet_ns(),
            counters: sum(&interfaces),
            active_captures: self.engine.active_captures(),
            problem: problem.or_else(|| self.engine.problem()),
            closed,
            queues: self.queues(),
            history: self.engine.history(),
            disk_history: self
                .disk_history
                .as_ref()
                .map(|ring| ring.status(clock::realtime_ns())),
            flows_on_disk: None,
            archive: None,
            traffic: self.engine.traffic(),
            mirror: Some(self.engine.mirror()),
            nic: self.nic(),
            feeds: self.engine.feeds(),
            reservations: Some(self.engine.reservation_status()),
            interfaces: if interfaces.len() > 1 {
                interfaces
            } else {
                Vec::new()
            },
        }
    }

    fn queues(&self) -> Vec<QueueStatus> {
        let mut queues = self.engine.queues();
        for link in &self.links {
            for queue in &mut queues[link.queues.clone()] {
                queue.mode = link.mode;
                queue.rebinds += self.rebinds;
            }
        }
        queues
    }

    /// With several interfaces, the value and the consequence of each verdict name theirs.
    fn nic(&self) -> Vec<NicVerdict> {
        let mut all = Vec::new();
        for link in &self.links {
            for mut verdict in link.nic() {
                if self.links.len() > 1 {
                    verdict.found = verdict.found.map(|found| format!("{found} ({})", link.name));
                    verdict.consequence = format!("{}: {}", link.name, verdict.consequence);
                }
                all.push(verdict);
            }
        }
        all
    }
}

/// A loss that one interface does not measure is not known for the tap.
fn sum(interfaces: &[InterfaceStatus]) -> Counters {
    let each = || interfaces.iter().map(|one| one.counters);
    Counters {
        packets: each().map(|c| c.packets).sum(),
        bytes: each().map(|c| c.bytes).sum(),
        dropped_ring: each().map(|c| c.dropped_ring).sum(),
        cut_in_kernel: each().filter_map(|c| c.cut_in_kernel).reduce(u64::saturating_add),
        shunted: each().filter_map(|c| c.shunted).reduce(u64::saturating_add),
        dropped_nic: each().map(|c| c.dropped_nic).sum(),
        nic_losses: each()
            .map(|c| c.nic_losses)
            .reduce(NicLossKinds::plus)
            .unwrap_or_default(),
    }
}
