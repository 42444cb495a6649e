//! Any bytes as the query of a search, as a typed value, as a row of the engine, as a line of a spool, and as messages of
//! the delivery and of searches in archives.
#![no_main]

use libfuzzer_sys::fuzz_target;
use trawl_search::archives::{ArchiveAnswer, ArchiveQuery};
use trawl_search::delivery::{Check, Checked};
use trawl_search::request::{Kind, Request};
use trawl_search::{Filter, join, row, typed};
use trawl_text::TypedTime;

fuzz_target!(|bytes: &[u8]| {
    for kind in Kind::ALL {
        if let Ok(request) = Request::parse(*kind, &String::from_utf8_lossy(bytes)) {
            assert_eq!(Request::parse(*kind, &request.query()), Ok(request));
        }
    }
    if let Some((parameter, text)) = String::from_utf8_lossy(bytes).split_once('=') {
        let mut filter = Filter::default();
        if filter.add_typed(parameter, text).is_ok() && filter.check(Default::default()).is_ok() {
            let _ = (filter.predicate(), typed::describe(&filter));
        }
        let _ = text.parse().map(|time| TypedTime::end(time, Default::default()));
    }
    let _ = row::Head::of(bytes);
    let _ = serde_json::from_slice::<Check>(bytes);
    let _ = serde_json::from_slice::<Checked>(bytes);
    let query = serde_json::from_slice::<ArchiveQuery>(bytes).ok();
    let _ = query.map(|query| query.until());
    if let Ok(ArchiveAnswer { mut records, .. }) = serde_json::from_slice(bytes) {
        records.merge(records.clone(), 2, Default::default());
        assert!(records.observations.len() <= 2);
    }
    let rows = bytes
        .split(|byte| *byte == b'\n')
        .filter_map(|line| serde_json::from_slice(line).ok());
    let observations: Vec<_> = rows.filter_map(|fields| row::read_observation(&fields)).collect();
    for observation in &observations {
        let mut line = Vec::new();
        row::write_observation(observation, &mut line);
        assert_eq!(
            row::Head::of(&line).map(|head| head.time),
            Some(observation.event_time)
        );
        assert!(join::related(observation, observations.clone()).len() < observations.len());
    }
});
