//! The bytes of a stream or datagram by their offset. Where two packets overlap, the first one stays.

use std::collections::BTreeMap;

/// Chunks that are not empty and do not overlap.
pub struct ByteMap<T>(pub BTreeMap<i64, Chunk<T>>);

pub struct Chunk<T> {
    pub bytes: Vec<u8>,
    pub origin: T,
    pub is_contradicted: bool,
}

#[derive(Default)]
pub struct Inserted {
    /// The offset of the first chunk that they contradict.
    pub conflict: Option<i64>,
    /// Whether some were neither stored nor compared, because they fall into a hole before the floor.
    pub is_late: bool,
}

impl<T> Default for ByteMap<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T: Copy> ByteMap<T> {
    /// Fills the holes from `floor` on with `bytes`, which begin at `start`.
    pub fn insert(&mut self, start: i64, bytes: &[u8], origin: T, floor: i64) -> Inserted {
        let (end, mut at, mut inserted) = (start + bytes.len() as i64, start, Inserted::default());
        while at < end {
            let rest = &bytes[(at - start) as usize..];
            let stored = self
                .0
                .range(..=at)
                .next_back()
                .and_then(|(from, chunk)| Some((*from, chunk.bytes.get((at - from) as usize..)?)));
            if let Some((from, stored @ [_, ..])) = stored {
                let shared = stored.len().min(rest.len());
                inserted.conflict = inserted
                    .conflict
                    .or((stored[..shared] != rest[..shared]).then_some(from));
                at += shared as i64;
                continue;
            }
            let hole_end = self.0.range(at..end).next().map_or(end, |(from, _)| *from);
            if at < floor {
                (inserted.is_late, at) = (true, hole_end.min(floor));
            } else {
                let bytes = rest[..(hole_end - at) as usize].to_vec();
                self.0.insert(
                    at,
                    Chunk {
                        bytes,
                        origin,
                        is_contradicted: false,
                    },
                );
                at = hole_end;
            }
        }
        inserted
    }
}
