//! `trawlctl filter`: explains and tests filters without a cluster.

mod explain;
mod near_misses;
mod test;
mod untested;

pub use explain::explain;
pub use test::test;

use trawl_filter::{Compiled, Options};

use trawl_client::Failure;
use trawl_client::cli::FilterArgs;

fn options(filter: FilterArgs) -> Options {
    Options {
        literal: filter.literal,
        tunnels: !filter.no_tunnels && !filter.literal,
        tunnel_port: None,
    }
}

fn compiled(text: &str, options: &Options) -> Result<Compiled, Failure> {
    trawl_filter::compile_with(text, options).map_err(|error| {
        Failure::new(error.to_string())
            .hint("filters use the syntax of tcpdump, with numbers instead of names: man pcap-filter")
    })
}
