//! Any text as a duration and as a size: no panic, and what is accepted keeps its words and its value.
#![no_main]

use libfuzzer_sys::fuzz_target;
use trawl_api::{ByteSize, GoDuration};
use trawl_text::{format_duration, parse_duration};

fuzz_target!(|text: &str| {
    if let Ok(value) = parse_duration(text) {
        assert_eq!(parse_duration(&format_duration(value)), Ok(value));
    }
    if let Ok(input) = GoDuration::from_input(text) {
        assert_eq!(parse_duration(text), Ok(input.get()));
        assert_eq!(GoDuration::parse(&input.to_string()), Ok(input));
    }
    if let Ok(duration) = GoDuration::parse(text) {
        assert_eq!(duration.to_string(), text);
        assert!(u128::from(duration.as_millis()) <= duration.get().as_millis());
        let nanos = format!("{}ns", duration.get().as_nanos());
        // Digits are limited too, so that not every duration can be written in nanoseconds.
        if let Ok(same) = GoDuration::parse(&nanos) {
            assert_eq!(same, duration);
        }
    }
    if let Ok(size) = ByteSize::parse(text) {
        assert_eq!(size.to_string(), text);
        if let Ok(same) = ByteSize::parse(&size.bytes().to_string()) {
            assert_eq!(same, size);
        }
    }
});
