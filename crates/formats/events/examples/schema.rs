//! Prints the JSON Schema of observations.

fn main() {
    println!("{:#}", trawl_events::Observation::schema());
}
