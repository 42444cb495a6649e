//! Runs plans on the files of some directories.

mod groups;
mod newest;
mod scan;
mod sightings;

use std::collections::{HashMap, HashSet};
use std::num::NonZero;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use trawl_search::plan::{Field, Found, Key, Listed, Order, Plan, Predicate, Row, RowStore, Shape, Value};
use trawl_search::row::Fields;

use crate::Error;
use crate::columns::StoredRow;
use newest::Threshold;
use scan::{Connections, Scan, Summaries};

const MAX_THREADS: usize = 4;
/// After this number of matching rows, [`Shape::Occurring`] asks the index for the values that it still lacks.
const MAX_TESTED_ROWS: usize = 10_000;
/// FTS5 compares all terms of an `OR` for each row.
const VALUES_PER_LOOKUP: usize = 32;

/// Keeps files open, and so keeps the space of expired ones in use until its next plan. Make one for each request.
#[derive(Clone)]
pub struct Store(Arc<Shared>);

struct Shared {
    directories: Vec<PathBuf>,
    threads: Semaphore,
    /// The sets of open files that no thread is using.
    connections: Mutex<Vec<Connections>>,
    summaries: Summaries,
}

impl Store {
    /// Opens nothing yet.
    pub fn new(directories: Vec<PathBuf>) -> Self {
        let cpus = std::thread::available_parallelism().map_or(1, NonZero::get);
        Self(Arc::new(Shared {
            directories,
            threads: Semaphore::new(cpus.min(MAX_THREADS)),
            connections: Mutex::default(),
            summaries: Mutex::new(HashMap::new()),
        }))
    }
}

impl RowStore for Store {
    type Error = Error;

    async fn run(&self, plan: &Plan) -> Result<Found, Error> {
        let _thread = self.0.threads.acquire().await;
        let (shared, plan) = (self.0.clone(), plan.clone());
        let thread = tokio::task::spawn_blocking(move || {
            let mut connections = shared.connections.lock().pop().unwrap_or_default();
            let scan = Scan::new(
                &shared.directories,
                &shared.summaries,
                &mut connections,
                plan.timeout,
            );
            let found = scan.and_then(|scan| run(scan, &plan));
            shared.connections.lock().push(connections);
            found
        });
        thread
            .await
            .unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
    }
}

fn run(mut scan: Scan, Plan { filter, shape, .. }: &Plan) -> Result<Found, Error> {
    let found = match shape {
        Shape::Records { order, limit } => first(&mut scan, filter, *order, *limit, true)?,
        Shape::One => first(&mut scan, filter, Order::Any, 1, false)?,
        Shape::Rows { order, limit } => first(&mut scan, filter, *order, *limit, false)?,
        Shape::Groups(grouping) => groups::run(&mut scan, filter, grouping)?,
        Shape::Occurring { key, values } => occurring(&mut scan, filter, *key, values)?,
        Shape::Sightings(list) => sightings::run(&mut scan, filter, list)?,
    };
    let mut damage = scan.into_damage()?;
    match shape {
        Shape::One if found.rows.is_empty() && !damage.is_empty() => {
            Err(Error::MayBeInDamage(damage.remove(0)))
        }
        _ => Ok(Found { damage, ..found }),
    }
}

fn first(
    scan: &mut Scan,
    filter: &Predicate,
    order: Order,
    limit: usize,
    each_id_once: bool,
) -> Result<Found, Error> {
    // One more row tells whether the list is cut.
    let wanted = limit + usize::from(each_id_once);
    let (mut threshold, mut hits, mut ids) = (Threshold::new(order, wanted), Vec::new(), HashSet::new());
    scan.in_order(filter, &mut threshold, |row, place| {
        let id = match row.get(Field::Id) {
            Some(Value::Id(id)) => Some(id),
            _ => None,
        };
        let is_new = !each_id_once || ids.insert(id);
        hits.extend(is_new.then_some((row.time, id, place)));
        is_new
    })?;
    hits.sort_unstable();
    if order == Order::Newest {
        hits.reverse();
    }
    let mut rows = Vec::new();
    for (.., place) in hits.iter().take(limit) {
        rows.extend(scan.fetch(*place)?);
    }
    Ok(Found {
        rows,
        is_cut: each_id_once && hits.len() > limit,
        ..Found::default()
    })
}

fn occurring(scan: &mut Scan, filter: &Predicate, key: Key, listed: &Listed) -> Result<Found, Error> {
    let (mut missing, mut tested) = (listed.values.clone(), 0);
    let fields = match key {
        Key::Field(field) => vec![field],
        Key::Peer(_) => vec![Field::SourceIp, Field::DestinationIp],
        _ => Vec::new(),
    };
    let is_busy = |tested: usize| tested >= MAX_TESTED_ROWS && !fields.is_empty();
    let stop_if = |is_done| {
        if is_done {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    };
    let remove = |missing: &mut HashSet<Value<'static>>, row: &StoredRow| {
        groups::value(key, row).is_some_and(|value| missing.remove(&value.into_owned()))
    };
    for part in scan.parts(filter, Order::Newest) {
        if !missing.is_empty() && !is_busy(tested) {
            scan.part(part, filter, Order::Newest, |row| {
                tested += 1;
                remove(&mut missing, row);
                stop_if(missing.is_empty() || is_busy(tested))
            })?;
        }
        let mut left = Vec::from_iter(missing.iter().filter(|_| is_busy(tested)).cloned());
        // Neighbouring addresses share the pages of the index.
        left.sort_by_cached_key(Value::to_string);
        for values in left.chunks(VALUES_PER_LOOKUP) {
            let with_them =
                Predicate::any(fields.iter().map(|field| Predicate::OneOf(*field, values.into())));
            scan.part_by_rare_values(part, &filter.and(with_them.clone()), &with_them, |row| {
                stop_if(remove(&mut missing, row) && !values.iter().any(|value| missing.contains(value)))
            })?;
        }
    }
    let row = |value: &Value| Fields::from([(key.name().into(), value.to_string())]);
    Ok(Found {
        rows: listed.values.difference(&missing).map(row).collect(),
        ..Found::default()
    })
}
