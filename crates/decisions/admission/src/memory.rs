//! Estimates the memory that a request takes, before it is parsed.
//!
//! The length of JSON says little: the seven bytes `{"":0},` become a B-tree node of 640 bytes. So each structural
//! character counts for the most that `serde_json::Value` allocates for it.

/// A `Value` in a vector that has just doubled.
const ITEM_BYTES: usize = 64;
/// With [`ITEM_BYTES`], a member in B-tree nodes that are half full.
const MEMBER_BYTES: usize = 68;
/// With [`MEMBER_BYTES`], the first node of an object. An empty object has none.
const OBJECT_BYTES: usize = 576;
/// A vector starts with room for four items.
const ARRAY_BYTES: usize = 144;
/// The smallest allocation.
const STRING_BYTES: usize = 32;
/// A response can repeat a few strings of its request, which matters only if they are longer than this.
const SHORT_STRING_BYTES: usize = 256;
/// Copies of such a string on its way into a patch.
const LONG_STRING_COPIES: usize = 8;

/// Bytes that parsing and answering `json` can take. It need not be valid.
#[must_use]
pub fn estimate(json: &[u8]) -> usize {
    let (mut rest, mut total) = (json, 0);
    while let Some(byte) = rest.split_off_first() {
        total += match byte {
            b',' => ITEM_BYTES,
            b':' => MEMBER_BYTES,
            b'[' => ARRAY_BYTES,
            b'{' if !rest.starts_with(b"}") => OBJECT_BYTES,
            b'"' => {
                let length = string_length(rest);
                rest = rest.get(length + 1..).unwrap_or_default();
                STRING_BYTES
                    + length
                        * if length > SHORT_STRING_BYTES {
                            LONG_STRING_COPIES
                        } else {
                            1
                        }
            }
            _ => 0,
        };
    }
    total
}

/// Bytes before the closing quote.
fn string_length(text: &[u8]) -> usize {
    let mut length = 0;
    while let Some(&byte) = text.get(length)
        && byte != b'"'
    {
        length += if byte == b'\\' { 2 } else { 1 };
    }
    length
}
