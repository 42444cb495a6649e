//! Rebuilds the index of a segment from the headers of its blocks.

use std::io;
use std::sync::Arc;

use super::Index;
use crate::block::{BlockHeader, IndexEntry};
use crate::envelope::{EnvelopeFile, Kind};
use crate::pages::{PAGE, Pages};

/// How far the next header is searched for behind a damaged one: further than the largest block reaches.
const SEARCH_BYTES: u64 = 4 << 20;
const SEARCH_STEP: u64 = 256 << 10;

/// Skips what is damaged or cannot be read. Fails only when reading failed and nothing was found.
pub(super) fn scan(file: &EnvelopeFile) -> io::Result<Index> {
    let (mut index, mut offset, mut failure) = (Index::new(), 0, None);
    let length = file.file.metadata()?.len();
    loop {
        let found = header_at(file, offset).unwrap_or_else(|error| {
            failure = Some(error);
            None
        });
        let Some(entry) = found.or_else(|| search(file, offset..length.min(offset + SEARCH_BYTES))) else {
            return failure.filter(|_| index.is_empty()).map_or(Ok(index), Err);
        };
        offset = entry.offset + entry.header.length;
        index.push(Arc::new(entry));
    }
}

fn header_at(file: &EnvelopeFile, offset: u64) -> io::Result<Option<IndexEntry>> {
    let found = file.decode::<BlockHeader>(Kind::Header, offset)?;
    Ok(found.map(|mut header| {
        header.value.contents.extension = header.extensions.pop().unwrap_or_default();
        IndexEntry {
            offset: header.end,
            header: header.value,
        }
    }))
}

fn search(file: &EnvelopeFile, range: std::ops::Range<u64>) -> Option<IndexEntry> {
    let mut buffer = Pages::default();
    for start in range.clone().step_by(SEARCH_STEP as usize) {
        let length = SEARCH_STEP.min(range.end - start) as usize / PAGE * PAGE;
        if !file.fill(start, length, &mut buffer).unwrap_or(false) {
            continue;
        }
        let pages = buffer.chunks(PAGE).zip((start..).step_by(PAGE));
        let mut headers = pages.filter(|(page, _)| page.starts_with(&Kind::Header.magic()));
        if let Some(entry) = headers.find_map(|(_, offset)| header_at(file, offset).ok()?) {
            return Some(entry);
        }
    }
    None
}
