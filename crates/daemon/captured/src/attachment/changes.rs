//! Decides what an attachment must do after its interface has changed. Compares only: [`super`] reads the interface once
//! a second, for the daemon and for the commands that run without it.

use trawl_dataplane::nic::stacked_link_conflict;
use trawl_dataplane::sys::interface_state::InterfaceState;

use crate::attachment::open::foreign_program;

/// What an attachment must do now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Keep,
    /// Close the rings and open them again: the interface is there, and its frames do not all reach the rings.
    Reopen(String),
    /// Do the same to find the best receive mode.
    CompareModes,
    /// Close the rings at once, because the interface has another user now, or is gone.
    Release(String),
}

/// An interface as it was when its rings were opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct OpenedInterface {
    pub state: InterfaceState,
    /// Whether it belongs to captured alone. On a node interface XDP programs of others are normal, such as that of a
    /// network plugin.
    pub is_mirror: bool,
    /// Whether the rings are those of AF_XDP, which depend on the queues, the MTU and captured's XDP program: the one in
    /// `state`.
    pub uses_af_xdp: bool,
}

impl OpenedInterface {
    /// Compares with the interface that has this index now. `None` when there is none in this network namespace.
    pub fn compare(&self, now: Option<&InterfaceState>) -> Action {
        let name = &self.state.name;
        let Some(now) = now else {
            return Action::Release(gone(name));
        };
        if now.name != *name {
            return Action::Release(format!(
                "interface {name} was renamed to {new}; rename it back, or attach {new}",
                new = now.name
            ));
        }
        match self.foreign_program(now) {
            Some(id) if self.is_mirror => Action::Release(foreign_program(name, id)),
            _ if self.is_mirror && now.has_stacked_link => Action::Release(stacked_link_conflict(name)),
            _ if self.uses_af_xdp => self.compare_af_xdp(now),
            _ => Action::Keep,
        }
    }

    fn compare_af_xdp(&self, now: &InterfaceState) -> Action {
        let (name, opened) = (&self.state.name, &self.state);
        if now.xdp_program.is_none() {
            return Action::Reopen(format!(
                "the XDP program of trawl-captured was removed from {name}"
            ));
        }
        if let (Some(queues), Some(before)) = (now.queues, opened.queues)
            && queues != before
        {
            return Action::Reopen(format!("{name} has {queues} receive queues instead of {before}"));
        }
        if now.mtu > opened.mtu {
            return Action::Reopen(format!(
                "the MTU of {name} was raised from {} to {}",
                opened.mtu, now.mtu
            ));
        }
        Action::Keep
    }

    /// The XDP program of another process, which decides which frames reach the rings.
    pub fn foreign_program(&self, now: &InterfaceState) -> Option<u32> {
        let own = self.state.xdp_program.filter(|_| self.uses_af_xdp);
        now.xdp_program.filter(|id| own != Some(*id))
    }

    /// Why the rings cannot be opened again now, as far as that shows without changing anything. `opened` is the
    /// interface that was opened, and `named` the one that has its name now.
    pub fn obstacle(
        &self,
        opened: Option<&InterfaceState>,
        named: Option<&InterfaceState>,
    ) -> Option<String> {
        let Some(named) = named else {
            return match self.compare(opened) {
                Action::Release(reason) => Some(reason),
                _ => Some(gone(&self.state.name)),
            };
        };
        if self.is_mirror && named.has_stacked_link {
            return Some(stacked_link_conflict(&self.state.name));
        }
        let program = named.xdp_program.filter(|_| self.is_mirror);
        program.map(|id| foreign_program(&self.state.name, id))
    }
}

fn gone(name: &str) -> String {
    format!("interface {name} is gone; it was deleted, renamed or moved to another network namespace")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(xdp_program: Option<u32>) -> InterfaceState {
        InterfaceState {
            index: 7,
            name: "eth1".into(),
            up: true,
            mtu: 1500,
            has_stacked_link: false,
            queues: Some(4),
            allocated_queues: 8,
            xdp_program,
            carrier_changes: None,
        }
    }

    /// A mirror interface that is read by AF_XDP, with captured's XDP program.
    fn af_xdp() -> OpenedInterface {
        OpenedInterface {
            state: state(Some(33)),
            is_mirror: true,
            uses_af_xdp: true,
        }
    }

    /// A mirror interface that is read by AF_PACKET.
    fn af_packet() -> OpenedInterface {
        OpenedInterface {
            state: state(None),
            is_mirror: true,
            uses_af_xdp: false,
        }
    }

    /// A node interface with the XDP program of a network plugin.
    fn node() -> OpenedInterface {
        OpenedInterface {
            state: state(Some(12)),
            is_mirror: false,
            uses_af_xdp: false,
        }
    }

    /// What to do with each of the three after a change.
    fn after(change: impl Fn(&mut InterfaceState)) -> [Action; 3] {
        [af_xdp(), af_packet(), node()].map(|opened| {
            let mut now = opened.state.clone();
            change(&mut now);
            opened.compare(Some(&now))
        })
    }

    fn is_release(action: &Action, words: &str) -> bool {
        matches!(action, Action::Release(why) if why.contains(words))
    }

    #[test]
    fn reopens_af_xdp_rings_that_frames_would_miss() {
        for (change, words) in [
            (
                (|s| s.queues = Some(8)) as fn(&mut InterfaceState),
                "8 receive queues instead of 4",
            ),
            (|s| s.queues = Some(2), "2 receive queues instead of 4"),
            (|s| s.mtu = 9000, "from 1500 to 9000"),
            (|s| s.xdp_program = None, "was removed"),
        ] {
            let [af_xdp, others @ ..] = after(change);
            assert!(
                matches!(&af_xdp, Action::Reopen(why) if why.contains(words)),
                "{af_xdp:?}"
            );
            assert_eq!(others, [Action::Keep, Action::Keep], "AF_PACKET receives all");
        }
    }

    #[test]
    fn releases_an_interface_that_has_another_user() {
        let renamed = after(|s| s.name = "lan0".into());
        assert!(renamed.iter().all(|a| is_release(a, "renamed to lan0")));
        for opened in [af_xdp(), af_packet(), node()] {
            assert!(is_release(&opened.compare(None), "is gone"));
        }
    }

    #[test]
    fn releases_mirrors_alone_when_another_xdp_program_appears() {
        let [mirrors @ .., node] = after(|s| s.xdp_program = Some(34));
        assert!(
            mirrors.iter().all(|a| is_release(a, "XDP program 34")),
            "{mirrors:?}"
        );
        assert_eq!(node, Action::Keep);
    }

    #[test]
    fn keeps_what_still_fits() {
        for change in [
            (|_| {}) as fn(&mut InterfaceState),
            |s| s.up = false,
            |s| s.mtu = 1400,
            |s| s.queues = None,
        ] {
            assert_eq!(after(change), [Action::Keep, Action::Keep, Action::Keep]);
        }
    }

    #[test]
    fn closed_rings_wait_for_the_name_and_mirrors_for_foreign_programs() {
        let (named, mut lan0) = (state(Some(34)), state(None));
        lan0.name = "lan0".into();
        for mirror in [af_xdp(), af_packet()] {
            let obstacle = mirror.obstacle(None, Some(&named)).unwrap();
            assert!(obstacle.contains("XDP program 34"), "{obstacle}");
        }
        assert_eq!(node().obstacle(None, Some(&named)), None);
        let obstacle = af_packet().obstacle(Some(&lan0), None).unwrap();
        assert!(obstacle.contains("renamed to lan0"), "{obstacle}");
        assert!(node().obstacle(None, None).unwrap().contains("is gone"));
    }
}
