//! `trawl.json`, with the token in it.
#![no_main]

use trawl_appliance::configuration::{Configuration, Mode};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let is_valid = |mode| Configuration::parse(bytes, Some(mode)).is_ok();
    let _ = Configuration::check(bytes, Some(Mode::Embedded));
    // One needs a server, and the other refuses it.
    assert!(!(is_valid(Mode::Join) & is_valid(Mode::Embedded)));
});
