//! Decides which tickets exceed the limit of their user.

use std::collections::{HashMap, HashSet};

use kube::ResourceExt;
use kube::runtime::watcher::Event;
use trawl_ticket::{DownloadTicket, MAX_UNUSED, OVER_LIMIT_LABEL};

/// The names of the tickets that are within the limit, by user.
#[derive(Default)]
pub struct UnusedTickets(HashMap<Option<String>, HashSet<String>>);

impl UnusedTickets {
    /// Follows an event of the watch, and returns the name of its ticket if that needs the label.
    pub fn update(&mut self, event: Event<DownloadTicket>) -> Option<String> {
        match event {
            Event::Apply(ticket) | Event::InitApply(ticket) => return self.add(ticket),
            Event::Delete(ticket) => self.remove(&ticket),
            Event::Init => self.0.clear(),
            Event::InitDone => {}
        }
        None
    }

    fn add(&mut self, ticket: DownloadTicket) -> Option<String> {
        if ticket.labels().contains_key(OVER_LIMIT_LABEL) {
            return None;
        }
        let name = ticket.name_any();
        let names = self.0.entry(ticket.spec.user.username).or_default();
        if names.len() >= MAX_UNUSED && !names.contains(&name) {
            return Some(name);
        }
        names.insert(name);
        None
    }

    fn remove(&mut self, ticket: &DownloadTicket) {
        if let Some(names) = self.0.get_mut(&ticket.spec.user.username) {
            names.remove(&ticket.name_any());
        }
        self.0.retain(|_, names| !names.is_empty());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ticket(user: &str, number: usize) -> DownloadTicket {
        let mut ticket = DownloadTicket::policy_probe();
        ticket.metadata.name = Some(format!("{user}-{number}"));
        ticket.spec.user.username = Some(user.into());
        ticket
    }

    #[test]
    fn only_stored_tickets_of_the_same_user_count() {
        let mut unused = UnusedTickets::default();
        for number in (0..MAX_UNUSED).chain([0]) {
            assert_eq!(unused.update(Event::InitApply(ticket("ana", number))), None);
        }
        let mut extra = ticket("ana", 1000);
        assert_eq!(
            unused.update(Event::Apply(extra.clone())),
            Some("ana-1000".into())
        );
        extra.labels_mut().insert(OVER_LIMIT_LABEL.into(), "true".into());
        assert_eq!(unused.update(Event::Apply(extra)), None);
        assert_eq!(unused.update(Event::Apply(ticket("bob", 0))), None);

        unused.update(Event::Delete(ticket("ana", 0)));
        assert_eq!(unused.update(Event::Apply(ticket("ana", 1001))), None);
        assert!(unused.update(Event::Apply(ticket("ana", 1002))).is_some());
        unused.update(Event::Init);
        assert_eq!(unused.update(Event::InitApply(ticket("ana", 1003))), None);
    }
}
