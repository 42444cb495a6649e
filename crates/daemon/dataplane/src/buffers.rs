//! Buffers that carry packets from receive threads to the writers of captures and the senders of feeds. They return to
//! the receive thread for reuse.

pub mod batch;
pub(crate) mod lent;
pub(crate) mod merge;
pub(crate) mod merged_queues;
pub(crate) mod packet_blocks;
pub(crate) mod pool;
pub(crate) mod returns;
