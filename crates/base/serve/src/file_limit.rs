//! The limit on open files.

use rustix::process::{Resource, getrlimit, setrlimit};

/// Raises the soft limit to the hard one. It is usually 1024, for programs that call `select`.
pub fn raise() {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    // Raising up to the hard limit is always permitted.
    let _ = setrlimit(Resource::Nofile, limit);
}
