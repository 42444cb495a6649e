//! Where the state of a tap is kept.

use std::path::PathBuf;

use trawl_config::pods::{SensorSpec, tap_objects_name};
use trawl_config::volumes::Volumes;

/// Where the supervisor runs commands, in the analyzer's container.
pub const SCRATCH: &str = "/tmp/trawl";

/// Where the sensor of this tap keeps cursors, alerts and content.
pub fn state_directory(spec: &SensorSpec, volumes: &Volumes) -> PathBuf {
    let volume = match is_state_temporary(spec, volumes) {
        true => volumes.temporary_state(),
        false => volumes.state(),
    };
    volume.join(tap_objects_name(&spec.tap.uid))
}

/// Whether the init container could not write to the directory of the node.
pub fn is_state_temporary(spec: &SensorSpec, volumes: &Volumes) -> bool {
    let name = tap_objects_name(&spec.tap.uid);
    volumes.temporary_state().join(name).exists()
}
