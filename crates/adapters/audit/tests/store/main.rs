//! The ledger in a bucket of a real S3 server with object lock.

mod test_bucket;

mod commits;
mod faulty;
mod locks;
mod tampering;
mod volume;
