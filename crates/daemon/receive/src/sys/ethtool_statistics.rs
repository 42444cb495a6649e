//! The named counters of a driver, as `ethtool -S` shows them.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;

use super::ioctl;
use super::netlink::read_string;
use crate::interface::InterfaceName;

const GET_STRINGS: u32 = 0x1b;
const GET_STATISTICS: u32 = 0x1d;
const GET_SET_INFO: u32 = 0x37;
/// `ETH_SS_STATS`.
const COUNTER_NAMES: u32 = 1;
const NAME_WORDS: usize = 8;
/// Older kernels ignore the length of the buffer, and write as many counters as the driver has by then. So a buffer has
/// room for twice this number, which no driver reaches. The pages that the kernel does not write cost no memory.
const MAX_COUNTERS: usize = 1 << 16;

/// Reads the counters of one interface again and again. Requests refer to the network namespace in which it was opened.
#[derive(Debug)]
pub struct EthtoolStatistics {
    socket: OwnedFd,
    names: Arc<[String]>,
    buffer: Vec<u32>,
}

impl EthtoolStatistics {
    /// # Errors
    /// No socket could be opened.
    pub fn open() -> io::Result<Self> {
        Ok(Self {
            socket: ioctl::query_socket()?,
            names: Arc::default(),
            buffer: vec![0; 2 + 2 * MAX_COUNTERS * 2],
        })
    }

    /// The names of the values that were read last. They can repeat.
    #[must_use]
    pub fn names(&self) -> &Arc<[String]> {
        &self.names
    }

    /// Makes the next [`Self::read`] ask for the names again. It does so by itself when their number changes.
    pub fn forget_names(&mut self) {
        self.names = Arc::default();
    }

    /// Reads all values. Takes the kernel's RTNL lock, and with some drivers waits for the firmware.
    ///
    /// # Errors
    /// The interface is gone, its driver has no counters, or their number has changed during the call.
    pub fn read(&mut self, name: &InterfaceName) -> io::Result<Vec<u64>> {
        // command, reserved, mask of sets (64 bits), length of the one set asked for.
        let mut info = [GET_SET_INFO, 0, 1 << COUNTER_NAMES, 0, 0];
        call(&self.socket, name, &mut info)?;
        let count = info[4] as usize;
        if count > MAX_COUNTERS {
            return Err(io::Error::other(
                "the driver reports an impossible number of counters",
            ));
        }
        if count == 0 {
            self.forget_names();
            return Ok(Vec::new());
        }
        if count != self.names.len() {
            let mut message = vec![0; 3 + 2 * MAX_COUNTERS * NAME_WORDS];
            message[..3].copy_from_slice(&[GET_STRINGS, COUNTER_NAMES, info[4]]);
            call(&self.socket, name, &mut message)?;
            let names = entries::<NAME_WORDS>(&message[2..], count)?.iter();
            self.names = names
                .map(|name| read_string(name.map(u32::to_ne_bytes).as_flattened()))
                .collect();
        }
        self.buffer[..2].copy_from_slice(&[GET_STATISTICS, info[4]]);
        call(&self.socket, name, &mut self.buffer)?;
        Ok(entries::<2>(&self.buffer[1..], count)?.iter().map(long).collect())
    }
}

/// The entries behind their number, which must be the expected one.
fn entries<const WORDS: usize>(answer: &[u32], count: usize) -> io::Result<&[[u32; WORDS]]> {
    let all = answer
        .split_first()
        .filter(|(found, _)| **found as usize == count);
    all.and_then(|(_, words)| words.as_chunks().0.get(..count))
        .ok_or_else(|| io::Error::other("the driver's counters changed while they were read"))
}

fn long(words: &[u32; 2]) -> u64 {
    let mut bytes = [0; 8];
    bytes.copy_from_slice(words.map(u32::to_ne_bytes).as_flattened());
    u64::from_ne_bytes(bytes)
}

/// `message` must have room for all that the kernel writes in answer to its command.
fn call(socket: &OwnedFd, name: &InterfaceName, message: &mut [u32]) -> io::Result<()> {
    let mut request = ioctl::request(name);
    request.ifr_ifru.ifru_data = message.as_mut_ptr().cast();
    ioctl::ioctl(socket.as_fd(), libc::SIOCETHTOOL, &mut request)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn accepts_only_whole_answers_of_the_expected_length(
            answer in prop::collection::vec(0..6_u32, 0..12),
            count in 0..6_usize,
        ) {
            let is_whole = answer.first() == Some(&(count as u32)) && answer.len() > 2 * count;
            let found = entries::<2>(&answer, count).map(<[_]>::len);
            prop_assert_eq!(found.ok(), is_whole.then_some(count));
        }
    }
}
