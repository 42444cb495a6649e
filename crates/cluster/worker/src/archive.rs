//! Has the sensors archive the flows of Hubble's drops. They archive the flows of their own alerts without an order.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use trawl_events::event::{Event, EventKind};
use trawl_lifecycle::capture::why_not_on_interface;
use trawl_policy::archive::requests;
use trawl_policy::{Policy, trigger_snapshot};

use crate::Worker;
use crate::archive_orders::Recipient;

impl Worker {
    /// Queues an order for each tap whose policies archive the flow of a drop.
    pub(crate) fn order_archiving(&self, event: &Event, selected: &[Arc<Policy>]) {
        let mut by_tap = BTreeMap::<_, Vec<_>>::new();
        for policy in selected.iter().filter(|policy| policy.spec.archives_flows()) {
            if let (EventKind::Drop(_), Ok(tap)) = (&event.kind, &policy.tap) {
                by_tap.entry(&tap.uid).or_default().push(policy.clone());
            }
        }
        if by_tap.is_empty() || why_not_on_interface(&trigger_snapshot(event)).is_some() {
            return;
        }
        for (tap_uid, policies) in by_tap {
            let recipient = Recipient {
                tap_uid: tap_uid.clone(),
                node: event.node.as_str().into(),
            };
            let wanted = requests(event, &policies, &self.state.lock().engine.history);
            for request in wanted {
                if self.archive_orders.add(recipient.clone(), request) {
                    self.report_undelivered(&recipient);
                }
            }
        }
    }

    /// Reports the orders that no sensor has taken in time.
    pub(crate) fn expire_archive_orders(&self) {
        for recipient in self.archive_orders.expire(self.timing.order_lifetime) {
            self.report_undelivered(&recipient);
        }
    }

    fn report_undelivered(&self, Recipient { tap_uid, node }: &Recipient) {
        self.metrics.unarchived_drops.inc();
        self.state
            .lock()
            .sources
            .add_unarchived(tap_uid, node, Timestamp::now());
    }
}
