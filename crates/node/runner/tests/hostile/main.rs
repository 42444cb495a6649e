//! Jobs whose peers fail: captured that dies or reports wrong numbers, S3 servers that break the protocol, and a runner
//! that is killed.

mod fake_captured;
mod job;
mod killed;
mod pods;
mod stores;
