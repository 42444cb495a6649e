//! The steps between a selected frame and its analyzer, in their order.

use crate::Frame;
use crate::bridge::{Bridge, Cut};
use crate::checksums::Checksums;
use crate::tunnels::{Role, Tunnels};

/// The program that gets the frames.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reader {
    Suricata,
    /// It gets no frame that was not received.
    #[default]
    Other,
}

/// The frames that a pipeline has not passed on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub wrong_checksums: u64,
    /// Segments of cut connections, for which Suricata got others.
    pub cut: u64,
    /// Datagrams of tunnels that gave no frame.
    pub tunnel_errors: u64,
}

/// Takes the frames of one link in their order, each with a tag that stays with it. Its memory is bounded.
///
/// `deliver` returns whether the analyzer gets the frame.
#[derive(Debug)]
pub struct Pipeline<T: Copy> {
    checksums: Checksums<(Cut, T)>,
    for_suricata: Option<(Tunnels, Bridge<T>)>,
    is_live: bool,
}

impl<T: Copy> Pipeline<T> {
    #[must_use]
    pub fn new(reader: Reader) -> Self {
        Self {
            checksums: Checksums::default(),
            for_suricata: (reader == Reader::Suricata).then(Default::default),
            is_live: true,
        }
    }

    /// For Suricata's reading of stored frames. A segment behind a gap may wait until their end, because its answer may
    /// not be stored.
    #[must_use]
    pub fn for_file() -> Self {
        Self {
            is_live: false,
            ..Self::new(Reader::Suricata)
        }
    }

    #[inline]
    pub fn push(
        &mut self,
        frame: Frame<'_>,
        cut: Cut,
        tag: T,
        deliver: &mut impl FnMut(Frame<'_>, T) -> bool,
    ) {
        let Some((tunnels, bridge)) = &mut self.for_suricata else {
            return self.checksums.push(frame, (cut, tag), |frame, (_, tag)| {
                deliver(frame, tag);
            });
        };
        tunnels.push(frame, |frame, role| match role {
            Role::Carrier => {
                deliver(frame, tag);
            }
            Role::Inspected => self.checksums.push(frame, (cut, tag), |frame, (cut, tag)| {
                bridge.push(frame, cut, tag, deliver);
            }),
        });
    }

    /// Ends the wait of the frames that are overdue.
    #[inline]
    pub fn expire(&mut self, now_ns: u64, deliver: &mut impl FnMut(Frame<'_>, T) -> bool) {
        self.expire_checksums(now_ns, deliver);
        if let Some((_, bridge)) = self.for_suricata.as_mut().filter(|_| self.is_live) {
            bridge.expire(now_ns, deliver);
        }
    }

    /// Ends the wait of all frames, at the end of a file.
    pub fn finish(&mut self, deliver: &mut impl FnMut(Frame<'_>, T) -> bool) {
        self.expire_checksums(u64::MAX, deliver);
        if let Some((_, bridge)) = &mut self.for_suricata {
            bridge.finish(deliver);
        }
    }

    #[inline]
    fn expire_checksums(&mut self, now_ns: u64, deliver: &mut impl FnMut(Frame<'_>, T) -> bool) {
        self.checksums
            .expire(now_ns, |frame, (cut, tag)| match &mut self.for_suricata {
                Some((_, bridge)) => bridge.push(frame, cut, tag, deliver),
                None => {
                    deliver(frame, tag);
                }
            });
    }

    /// Returns the counts since the last call.
    pub fn take_counts(&mut self, now_ns: u64) -> Counts {
        let own = self.for_suricata.as_mut();
        let (tunnel_errors, cut) = own.map_or((0, 0), |(tunnels, bridge)| {
            (tunnels.take_errors(now_ns), bridge.take_cut())
        });
        Counts {
            wrong_checksums: self.checksums.take_left_out(),
            cut,
            tunnel_errors,
        }
    }
}
