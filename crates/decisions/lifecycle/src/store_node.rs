//! The one node that has a directory store. A capture on another node would go to a directory that no program reads.

/// Why taps and captures are refused on `nodes`.
pub(crate) fn refusal(store_node: &str, nodes: &str) -> String {
    format!(
        "the directory store is on node {store_node}, so the captures of {nodes} cannot be stored; \
         select {store_node}, or use an S3 store (docs/install/stores.md)"
    )
}
