//! Any sequence of writes, reads, new readers and garbage in a ring: no packet changes, and nobody leaves the ring.
#![no_main]

libfuzzer_sys::fuzz_target!(|script: &[u8]| trawl_feed::simulation::run(script));
