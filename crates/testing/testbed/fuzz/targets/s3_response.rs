//! Any bytes as a response of an S3 server: no panic, and an error shows only a few plain words of them.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let shown = trawl_store::parse_response(bytes);
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b" .-;".contains(&byte);
    assert!(shown.len() < 200 && shown.bytes().all(is_plain), "{shown}");
});
