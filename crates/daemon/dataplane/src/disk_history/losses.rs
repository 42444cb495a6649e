//! Turns readings of the loss counters into the losses that a ring on disk stores.

use trawl_history::{Loss, Stage};

use crate::capture::loss_samples::LossSample;

/// What was lost, or may have been, between two readings of the counters.
pub(crate) fn losses_between(
    LossSample {
        at_ns: from_ns,
        losses: then,
    }: LossSample,
    LossSample {
        at_ns: until_ns,
        losses: now,
    }: LossSample,
) -> impl Iterator<Item = Loss> {
    let ring = Loss {
        stage: Stage::ReceiveRing,
        from_ns,
        until_ns: until_ns.max(from_ns),
        packets: now
            .ring
            .zip(then.ring)
            .and_then(|(now, then)| now.checked_sub(then)),
    };
    let nic = Loss {
        stage: Stage::Nic,
        from_ns: then.nic_counted_until_ns(from_ns),
        packets: now.nic_since(&then),
        ..ring
    };
    let has_nic_loss = now.nic_reading.is_some() && nic.packets != Some(0);
    [
        (then.ring != now.ring).then_some(ring),
        has_nic_loss.then_some(nic),
    ]
    .into_iter()
    .flatten()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::queue::{Losses, NicReading};

    #[test]
    fn nic_losses_reach_back_by_the_age_of_the_counters() {
        let nic = |total| {
            Losses::of_nic(Some(NicReading {
                total,
                age_ns: 300,
                ..NicReading::default()
            }))
        };
        let found = |then, now| {
            let sample = |at_ns, losses| LossSample { at_ns, losses };
            let losses = losses_between(sample(1000, then), sample(1200, now));
            Vec::from_iter(losses.map(|loss| (loss.from_ns, loss.packets)))
        };
        assert_eq!(found(nic(Some(2)), nic(Some(7))), [(700, Some(5))]);
        assert_eq!(found(nic(None), nic(None)), [(700, None)], "unreadable is not 0");
        assert_eq!(found(nic(Some(2)), nic(Some(2))), []);
        assert_eq!(found(Losses::default(), Losses::default()), []);
    }
}
