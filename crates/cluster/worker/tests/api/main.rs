//! The worker, with the roles of `deploy/`, against a real API server; `TRAWL_TEST_KUBECONFIG` names the server.
//!
//! The tests play operator and sensor. A batch is acknowledged only after its jobs exist, so a test can count the jobs
//! as soon as it has the answer.

mod alerts;
mod archives;
mod creation;
mod leader;
mod orders;
mod pods;
mod refusals;
mod reports;
mod search;
mod support;
