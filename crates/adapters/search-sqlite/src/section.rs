//! A file has a table of rows and an index for each section. Most searches want one section, and then read no page of the
//! others. That counts most for alerts, which would otherwise lie one to a page.

use trawl_events::details::ObservationType::{Certificate, Connection, Dns, File, Http, Log, Tls, Weird};
use trawl_search::plan::{Field, Row};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Section {
    Connections,
    Transactions,
    /// Alerts, and the other rare rows.
    Events,
}

impl Section {
    pub const ALL: [Self; 3] = [Self::Connections, Self::Transactions, Self::Events];

    /// It is a part of the format.
    pub fn of(row: &impl Row) -> Self {
        let type_ = row.get(Field::Type);
        let type_ = type_.as_ref().and_then(|type_| type_.text());
        let transactions = [Dns, Http, Tls, Certificate, File, Weird, Log];
        if type_ == Some(Connection.as_str()) {
            Self::Connections
        } else if transactions.iter().any(|own| type_ == Some(own.as_str())) {
            Self::Transactions
        } else {
            Self::Events
        }
    }

    /// Its index has this name and `_terms`.
    pub fn table(self) -> &'static str {
        match self {
            Self::Connections => "connections",
            Self::Transactions => "transactions",
            Self::Events => "events",
        }
    }

    pub fn schema(self) -> String {
        let table = self.table();
        format!(
            "CREATE TABLE {table} (key INTEGER PRIMARY KEY, early INTEGER NOT NULL, stream INTEGER NOT NULL,
                receipt INTEGER NOT NULL, id BLOB, source BLOB, source_port INTEGER, destination BLOB, destination_port INTEGER,
                rule INTEGER, name TEXT, bytes INTEGER, community_id TEXT, delay INTEGER, rest TEXT, details BLOB) STRICT;
            CREATE VIRTUAL TABLE {table}_terms USING fts5 (text, content = '', detail = none, columnsize = 0, tokenize = ascii);
            INSERT INTO {table}_terms ({table}_terms, rank) VALUES ('hashsize', 16000000);"
        )
    }
}
