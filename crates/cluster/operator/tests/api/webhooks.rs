//! What the API server answers with the webhooks installed.

mod callers;
mod cases;
mod certificates;
mod controllers;
mod identity;
mod legal_hold;
mod load;
mod outage;
mod refusals;
