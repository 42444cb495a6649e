//! Changes the comments of a finished file of [`crate::write`]. Only appending changes its size.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use crate::block::{ByteOrder, ENHANCED_PACKET, MAX_BLOCK, option};

/// Offset of the options in a section header block, and of the packet bytes in an enhanced packet block.
const SECTION_OPTIONS: usize = 24;
const PACKET_DATA: usize = 28;
const CHUNK_BYTES: usize = 256 << 10;

/// Removes the comment `placeholder` from the section header, and comments the packet whose block ends at byte
/// `packet_end` with `text`, padded with spaces. Only the bytes before `packet_end` are moved.
///
/// # Errors
/// The file cannot be read or written, or is not as described. `text` must be four bytes shorter than `placeholder`.
pub fn move_to_packet(file: &File, placeholder: &str, packet_end: u64, text: &str) -> io::Result<()> {
    let invalid = || io::Error::from(io::ErrorKind::InvalidData);
    let removed = encode(placeholder);
    let mut section = read_block(file, 0, read_length(file, 4)?)?;
    let mut options = section[SECTION_OPTIONS..].windows(removed.len());
    let at = SECTION_OPTIONS + options.position(|bytes| bytes == removed).ok_or_else(invalid)?;
    let section_end = section.len() as u64;
    section.drain(at..at + removed.len());

    let length = read_length(file, packet_end.saturating_sub(4))?;
    let packet_start = packet_end.checked_sub(length.into()).ok_or_else(invalid)?;
    let mut packet = read_block(file, packet_start, length)?;
    let at = PACKET_DATA + (ByteOrder::Little.u32(&packet, 20) as usize).next_multiple_of(4);
    let is_packet = ByteOrder::Little.u32(&packet, 0) == ENHANCED_PACKET && packet_start >= section_end;
    if !is_packet || at + 4 > packet.len() || text.len() + 4 > placeholder.len() {
        return Err(invalid());
    }
    let end_of_options = if at + 4 == packet.len() { 4 } else { 0 };
    let width = removed.len() - 4 - end_of_options;
    let mut added = encode(&(text.to_owned() + &" ".repeat(width - text.len())));
    added.resize(removed.len(), 0);
    packet.splice(at..at, added);

    let shift = removed.len() as u64;
    write_block(file, 0, section)?;
    let mut chunk = vec![0; CHUNK_BYTES];
    for from in (section_end..packet_start).step_by(CHUNK_BYTES) {
        chunk.truncate((packet_start - from) as usize);
        file.read_exact_at(&mut chunk, from)?;
        file.write_all_at(&chunk, from - shift)?;
    }
    write_block(file, packet_start - shift, packet)
}

/// Replaces the comment `placeholder` of the section header by `text`, which has the same length.
///
/// # Errors
/// The file cannot be read or written, or is not as described.
pub fn replace(file: &File, placeholder: &str, text: &str) -> io::Result<()> {
    let removed = encode(placeholder);
    let section = read_block(file, 0, read_length(file, 4)?)?;
    let mut options = section[SECTION_OPTIONS..].windows(removed.len());
    let at = options
        .position(|bytes| bytes == removed)
        .filter(|_| text.len() == placeholder.len())
        .ok_or(io::ErrorKind::InvalidData)?;
    file.write_all_at(&encode(text), (SECTION_OPTIONS + at) as u64)
}

/// Adds comments to the end of the section header, and moves all other blocks back.
///
/// # Errors
/// The file cannot be read or written, or is not as described. A file that cannot grow is left unchanged.
pub fn append(file: &File, comments: &[String]) -> io::Result<()> {
    append_with_block(file, comments, &[])
}

/// As [`append`], and inserts `block` behind the interface description, where a reader finds it before any packet.
///
/// # Errors
/// As [`append`].
pub fn append_with_block(file: &File, comments: &[String], block: &[u8]) -> io::Result<()> {
    let added = Vec::from_iter(comments.iter().flat_map(|comment| encode(comment)));
    let mut section = read_block(file, 0, read_length(file, 4)?)?;
    let (section_end, end_of_options) = (section.len() as u64, section.len() - 8);
    if end_of_options < SECTION_OPTIONS || section[end_of_options..][..4] != [0; 4] {
        return Err(io::ErrorKind::InvalidData.into());
    }
    // A salvaged file may end before it.
    let interface = match block {
        [] => Vec::new(),
        _ => read_block(file, section_end, read_length(file, section_end + 4)?)?,
    };
    let (header_end, shift) = (section_end + interface.len() as u64, added.len() + block.len());
    let mut end = file.metadata()?.len();
    file.write_all_at(&vec![0; shift], end)
        .inspect_err(|_| drop(file.set_len(end)))?;
    let mut chunk = vec![0; CHUNK_BYTES];
    while end > header_end {
        chunk.truncate((end - header_end) as usize);
        end -= chunk.len() as u64;
        file.read_exact_at(&mut chunk, end)?;
        file.write_all_at(&chunk, end + shift as u64)?;
    }
    section.splice(end_of_options..end_of_options, added);
    file.write_all_at(&[&interface, block].concat(), section.len() as u64)?;
    write_block(file, 0, section)
}

fn encode(comment: &str) -> Vec<u8> {
    let length = (comment.len() as u16).to_le_bytes();
    let mut bytes = [&option::COMMENT.to_le_bytes(), &length, comment.as_bytes()].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

fn read_length(file: &File, at: u64) -> io::Result<u32> {
    let mut length = [0; 4];
    file.read_exact_at(&mut length, at)?;
    Ok(u32::from_le_bytes(length))
}

fn read_block(file: &File, at: u64, length: u32) -> io::Result<Vec<u8>> {
    if !(PACKET_DATA as u32..=MAX_BLOCK).contains(&length) {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut block = vec![0; length as usize];
    file.read_exact_at(&mut block, at)?;
    Ok(block)
}

/// Writes a block with its new length at both ends.
fn write_block(file: &File, at: u64, mut block: Vec<u8>) -> io::Result<()> {
    let length = block.len();
    for place in [4, length - 4] {
        block[place..place + 4].copy_from_slice(&(length as u32).to_le_bytes());
    }
    file.write_all_at(&block, at)
}
