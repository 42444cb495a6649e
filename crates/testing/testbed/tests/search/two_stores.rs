//! The same records in VictoriaLogs and in SQLite.

use trawl_search::plan::RowStore;
use trawl_search_sqlite::{Store, Writer};
use trawl_testbed::gateway::TestEngine;

use crate::*;

pub struct TwoStores {
    pub engine: TestEngine,
    pub sqlite: Store,
    _directory: tempfile::TempDir,
}

impl TwoStores {
    pub async fn with(records: Vec<Value>) -> Self {
        let (engine, directory) = (TestEngine::start(), tempfile::tempdir().unwrap());
        let mut writer = Writer::open(directory.path()).unwrap();
        for record in &records {
            writer.add(&serde_json::from_value(record.clone()).unwrap());
        }
        writer.commit(b"", Timestamp::now()).unwrap();
        engine.add(records).await;
        Self {
            engine,
            sqlite: Store::new(vec![directory.path().into()]),
            _directory: directory,
        }
    }
}

pub async fn page<S: RowStore<Error: std::fmt::Debug>>(store: &S, filter: &Filter, limit: usize) -> Records {
    Search::new(store, Timestamp::now())
        .records(filter, limit)
        .await
        .unwrap()
}
