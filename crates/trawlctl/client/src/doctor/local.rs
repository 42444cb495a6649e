//! The checks of the sensors of this machine.

use trawl_local::NAMESPACE;

use super::check::Check;
use super::{CheckContext, objects};
use crate::Platform;
use crate::connect::Local;
use crate::connect::local::admitted_group;

/// Runs the checks that do not concern a cluster.
pub async fn check_local(local: &Local) -> Vec<Check> {
    let context = CheckContext {
        client: local.client(),
        namespace: NAMESPACE.into(),
    };
    let access = local.outputs().map(|output| match admitted_group(output) {
        Some(group) => format!("{} is open to its owner and the group {group}", output.display()),
        None => format!("{} is open to its owner", output.display()),
    });
    let mut checks = vec![Check::ok("access", Vec::from_iter(access).join("; "))];
    checks.extend(objects::check_all(&context, Platform::Machine, Some(true)).await);
    checks
}
