//! Threads that load the next batches while the reader filters one.
//!
//! Direct I/O has no read-ahead in the kernel, so a single thread would leave the disk idle while it checks and filters,
//! and the CPU idle while it reads. Threads also share the work of decrypting, which asynchronous I/O would not.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use super::batch::{Batch, LoadedBatch};
use crate::huge_pages::HugePages;

/// Of one reader. Each has a buffer, and waits while the reader filters what is in it.
const MAX_THREADS: usize = 4;
/// Bounds the buffers of all readers of the process. A reader that gets no thread reads one block at a time.
static SPARE_THREADS: AtomicUsize = AtomicUsize::new(2 * MAX_THREADS);

/// Returns blocks in the order in which they were requested.
pub(super) struct ReadAhead {
    spare_threads: &'static AtomicUsize,
    idle: Vec<(Loader, HugePages)>,
    /// Oldest first.
    loading: VecDeque<Loading>,
    current: Option<(Loader, LoadedBatch)>,
    /// Blocks that come next and whose thread has panicked.
    failed_blocks: usize,
}

/// A thread that is reading a batch of so many blocks.
struct Loading {
    loader: Loader,
    blocks: usize,
}

/// A thread. It ends when this is dropped, and is not waited for, because its disk may hang.
struct Loader {
    batches: SyncSender<(Batch, HugePages)>,
    loaded: Receiver<LoadedBatch>,
}

/// One of the spare threads, until it is dropped.
struct Permit(&'static AtomicUsize);

impl Default for ReadAhead {
    fn default() -> Self {
        Self::new(&SPARE_THREADS)
    }
}

impl ReadAhead {
    fn new(spare_threads: &'static AtomicUsize) -> Self {
        Self {
            spare_threads,
            idle: Vec::new(),
            loading: VecDeque::new(),
            current: None,
            failed_blocks: 0,
        }
    }

    /// Whether a batch can be requested. Starts a thread for it if necessary.
    pub fn find_idle_thread(&mut self) -> bool {
        self.release_used_batch();
        if self.idle.is_empty() && self.loading.len() + usize::from(self.current.is_some()) < MAX_THREADS {
            let loader = Loader::spawn(self.spare_threads);
            self.idle
                .extend(loader.and_then(|loader| Some((loader, HugePages::new().ok()?))));
        }
        !self.idle.is_empty()
    }

    /// [`Self::find_idle_thread`] must have succeeded.
    pub fn request(&mut self, batch: Batch) {
        let blocks = batch.len();
        if let Some((loader, buffer)) = self.idle.pop_if(|_| blocks > 0) {
            // If the thread has ended, receiving from it fails too.
            let _ = loader.batches.send((batch, buffer));
            self.loading.push_back(Loading { loader, blocks });
        }
    }

    /// Waits for the packets of the next block. `None` when it was not read or is not valid.
    pub fn next_block(&mut self) -> Option<&[u8]> {
        self.release_used_batch();
        if self.current.is_none() && self.failed_blocks == 0 {
            let Loading { loader, blocks } = self.loading.pop_front()?;
            match loader.loaded.recv() {
                Ok(batch) => self.current = Some((loader, batch)),
                Err(_) => self.failed_blocks = blocks,
            }
        }
        let Some((_, batch)) = &mut self.current else {
            self.failed_blocks -= 1;
            return None;
        };
        let payload = batch.payloads.pop_front()??;
        batch.buffer.bytes_mut().get(payload)
    }

    fn release_used_batch(&mut self) {
        let used = self.current.take_if(|(_, batch)| batch.payloads.is_empty());
        self.idle
            .extend(used.map(|(loader, batch)| (loader, batch.buffer)));
    }
}

impl Loader {
    /// The thread inherits the priority, the CPUs and the capabilities of the reader.
    fn spawn(spare_threads: &'static AtomicUsize) -> Option<Self> {
        let permit = Permit::take(spare_threads)?;
        let ((batches, requested), (done, loaded)) = (sync_channel::<(Batch, HugePages)>(1), sync_channel(1));
        let load_all = move || {
            let _permit = permit;
            for (batch, buffer) in requested {
                let _ = done.send(batch.load(buffer));
            }
        };
        let thread = std::thread::Builder::new().name("trawl-readahead".into());
        thread.spawn(load_all).ok()?;
        Some(Self { batches, loaded })
    }
}

impl Permit {
    fn take(spare: &'static AtomicUsize) -> Option<Self> {
        let before = spare.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |count| count.checked_sub(1));
        before.ok().map(|_| Self(spare))
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::{Duration, Instant};

    use super::*;
    use crate::block::{BlockHeader, Contents, IndexEntry};
    use crate::envelope::{self, EnvelopeFile, Kind};
    use crate::pages::PAGE;

    /// A batch of one block, which has its number.
    fn batch(file: &Arc<EnvelopeFile>, number: u8) -> Batch {
        let (offset, length) = (u64::from(number) * PAGE as u64, PAGE as u64);
        let mut block = crate::pages::Pages::default();
        envelope::begin(&mut block);
        block.extend(&[number]);
        file.write(Kind::Packets, offset, &mut block).unwrap();
        let contents = Contents::default();
        let header = BlockHeader { contents, length };
        let mut batch = Batch::new(file);
        assert!(batch.add(&IndexEntry { offset, header }));
        batch
    }

    #[test]
    fn readers_share_the_threads_and_give_them_back() {
        static SPARE: AtomicUsize = AtomicUsize::new(MAX_THREADS + 1);
        let file = Arc::new(EnvelopeFile::new(
            tempfile::tempfile().unwrap(),
            1,
            Some(&[1; 32].into()),
        ));
        let mut readers = [(); 3].map(|()| ReadAhead::new(&SPARE));
        for (reader, threads) in readers.iter_mut().zip([MAX_THREADS as u8, 1]) {
            let mut requested = 0;
            for number in 0..20 {
                while reader.find_idle_thread() {
                    reader.request(batch(&file, requested));
                    requested += 1;
                }
                assert_eq!(requested, number + threads);
                assert_eq!(reader.next_block(), Some(&[number][..]));
            }
        }
        assert!(!readers[2].find_idle_thread());
        drop(readers);
        let began = Instant::now();
        while SPARE.load(Ordering::Relaxed) <= MAX_THREADS {
            assert!(began.elapsed() < Duration::from_secs(60), "threads are left");
            std::thread::sleep(Duration::from_millis(1));
        }
    }
}
