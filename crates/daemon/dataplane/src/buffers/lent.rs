//! Buffers on loan to a writer or sender.

use std::mem::take;
use std::ops::Deref;
use std::sync::Arc;

use super::merge::Run;
use super::pool::{Buffers, ReturnedBuffers};
use super::returns::Returns;

/// Buffers on loan from a receive thread. They return to it when this is dropped: after use, or because the writer or
/// sender has ended.
#[derive(Debug)]
pub(crate) struct Lent<B: Default + Into<Buffers>> {
    buffers: B,
    reader: u64,
    returns: Arc<Returns>,
}

impl<B: Default + Into<Buffers>> Lent<B> {
    /// Lends buffers to the capture or feed with this id.
    pub fn new(buffers: B, reader: u64, returns: Arc<Returns>) -> Self {
        Self {
            buffers,
            reader,
            returns,
        }
    }
}

impl<B: Default + Into<Buffers>> Deref for Lent<B> {
    type Target = B;

    fn deref(&self) -> &B {
        &self.buffers
    }
}

impl<B: Run + Default + Into<Buffers>> Run for Lent<B> {
    fn packets(&self) -> usize {
        self.buffers.packets()
    }

    fn stamp_ns(&self, packet: usize) -> u64 {
        self.buffers.stamp_ns(packet)
    }
}

impl<B: Default + Into<Buffers>> Drop for Lent<B> {
    fn drop(&mut self) {
        self.returns.send(ReturnedBuffers {
            reader: self.reader,
            buffers: take(&mut self.buffers).into(),
        });
    }
}
