//! Decides what is given up when a buffer fills: a feed drops frames, and the kernel shunts flows, by one [`Priority`].

mod log;
mod pressure;
mod priority;
mod shunter;
#[cfg(test)]
mod tests;

pub(crate) use log::ShuntPeriods;
pub(crate) use pressure::FeedPressure;
pub(crate) use priority::Priority;
pub(crate) use shunter::Shunter;
