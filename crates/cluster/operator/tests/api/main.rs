//! The operator against a real API server, controller manager and scheduler. Kubelet, sensor, reporter and runner are
//! played by the test; `TRAWL_TEST_KUBECONFIG` names the server.

mod adoption;
mod annex;
mod backlog;
mod backup;
mod captures;
mod crashes;
mod faults;
mod generated;
mod leader;
mod ledger;
mod many_nodes;
mod nodes;
mod notifications;
mod processes;
mod retention;
mod sink;
mod store;
mod support;
mod sweep;
mod taps;
mod verdict;
mod watches;
mod webhooks;
