//! A query for a TXT record, and its answer.

/// The type TXT and the class IN.
const TXT: &[u8] = &[0, 16, 0, 1];
/// The bytes of an answer's record before its data.
const RECORD_HEADER_BYTES: usize = 12;

/// Both messages. The answer has as much of `text` as makes them about so many bytes together.
pub(super) fn exchange(id: u16, name: &str, bytes: usize, text: &[u8]) -> [Vec<u8>; 2] {
    let question = [&strings(name.split('.').map(str::as_bytes))[..], &[0], TXT].concat();
    let message = |flags, answers| {
        let header = [id, flags, 1, answers, 0, 0].map(u16::to_be_bytes);
        [header.as_flattened(), &question].concat()
    };
    let query = message(0x0100, 0);
    let length = bytes.saturating_sub(2 * query.len() + RECORD_HEADER_BYTES + 1);
    let mut answer = message(0x8180, u16::from(length > 0));
    if length > 0 {
        let data = strings(text[..length].chunks(255));
        // A pointer to the name of the question, and a minute to live.
        answer.extend(
            [
                &[0xc0, 12],
                TXT,
                &[0, 0, 0, 60],
                &(data.len() as u16).to_be_bytes(),
                &data,
            ]
            .concat(),
        );
    }
    [query, answer]
}

/// Puts its length before each part.
fn strings<'a>(parts: impl Iterator<Item = &'a [u8]>) -> Vec<u8> {
    parts
        .flat_map(|part| [&[part.len() as u8], part].concat())
        .collect()
}
