//! Buffers on loan to a writer or sender.

use std::mem::take;
use std::ops::Deref;
use std::sync::Arc;

use super::pool::{Buffers, ReturnedBuffers};
use super::returns::Returns;

/// Buffers on loan from a receive thread. The buffers return to that thread when the loan is dropped: after use, or because
/// the writer or sender has ended.
#[derive(Debug)]
pub(crate) struct Lent<B: Default + Into<Buffers>> {
    pub(super) buffers: B,
    /// Id of the capture or feed that has the buffers.
    pub(super) reader: u64,
    pub(super) returns: Arc<Returns>,
}

impl<B: Default + Into<Buffers>> Deref for Lent<B> {
    type Target = B;

    fn deref(&self) -> &B {
        &self.buffers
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
