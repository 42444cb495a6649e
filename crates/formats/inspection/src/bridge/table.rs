//! The connections that a bridge follows, in a table of a fixed size.

use trawl_filter::timeouts;

use super::connection::Connection;

const WAYS: usize = 4;
/// The table takes 8 MiB.
const SETS: usize = 1 << 15;

#[derive(Clone, Copy, Debug, Default)]
#[repr(align(64))]
struct Entry {
    key: u64,
    last_second: u32,
    connection: Connection,
}

impl Entry {
    /// A scan or short connections thus displace no cut one, whose end Suricata would miss.
    fn worth(&self, second: u32) -> (u8, u32) {
        let is_forgotten = u64::from(second.abs_diff(self.last_second)) > timeouts::CONNECTION.as_secs();
        let rank = match self.connection.is_followed() && !is_forgotten {
            true => 1 + u8::from(self.connection.is_cut),
            false => 0,
        };
        (rank, self.last_second)
    }
}

#[derive(Debug)]
pub(super) struct Table(Vec<[Entry; WAYS]>);

impl Default for Table {
    fn default() -> Self {
        Self(vec![Default::default(); SETS])
    }
}

impl Table {
    #[inline]
    pub fn connection(&mut self, key: u64, stamp_ns: u64) -> &mut Connection {
        self.with_silence(key, stamp_ns).0
    }

    /// The connection with this hash, and the seconds since it was last asked for. A new one replaces the entry that is
    /// worth least.
    #[inline]
    pub fn with_silence(&mut self, key: u64, stamp_ns: u64) -> (&mut Connection, u64) {
        let (set, second) = (
            &mut self.0[key as usize % SETS],
            (stamp_ns / 1_000_000_000) as u32,
        );
        let way = set.iter().position(|entry| entry.key == key).unwrap_or_else(|| {
            let way = (0..WAYS).min_by_key(|way| set[*way].worth(second)).unwrap_or(0);
            set[way] = Entry {
                key,
                last_second: second,
                connection: Connection::default(),
            };
            way
        });
        let silence = second.saturating_sub(std::mem::replace(&mut set[way].last_second, second));
        (&mut set[way].connection, silence.into())
    }
}
