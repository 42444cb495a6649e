//! Content from broken and hostile sources, a real registry, and real signatures.

mod archives;
mod fallback;
mod proxy;
mod servers;
mod support;
