//! Looks for a list of indicators in one pass over the rows.

use std::ops::ControlFlow;

use ahash::HashSet;
use trawl_search::hunt::{Matcher, Tally};
use trawl_search::plan::{Found, Order, Predicate};

use super::groups::{MAX_SEEN, identity};
use super::scan::Scan;
use crate::Error;

pub fn run(scan: &mut Scan, filter: &Predicate, list: &Matcher) -> Result<Found, Error> {
    let (mut tally, mut matches, mut seen) = (Tally::default(), Vec::new(), HashSet::default());
    for part in scan.parts(filter, Order::Any) {
        scan.part(part, filter, Order::Any, |row| {
            tally.records += 1;
            matches.clear();
            list.find(row, &mut matches, |kind| {
                tally.kinds.insert(kind);
            });
            let mut is_new = || match seen.len() < MAX_SEEN {
                true => seen.insert(identity(row)),
                false => !seen.contains(&identity(row)),
            };
            if !matches.is_empty() && is_new() {
                for found in &matches {
                    tally.add(list, *found, row, 1, row.time..=row.time);
                }
            }
            ControlFlow::Continue(())
        })?;
    }
    Ok(Found {
        tally,
        ..Found::default()
    })
}
