//! Finds out whether a link is stacked on an interface, also one in another network namespace, which netlink does not list.
//!
//! Each link that is up listens to the multicast group of all IPv4 hosts, and a stacked link passes its groups down. So
//! the interface then has that group more than once.

use std::io;

const ALL_HOSTS: &str = "01005e000001";

/// Whether a macvlan, ipvlan, VLAN or similar link is up on the interface with this index, which must be up too.
pub(crate) fn any_is_up_on(index: u32) -> io::Result<bool> {
    let table = std::fs::read("/proc/thread-self/net/dev_mcast")?;
    Ok(has_second_listener(&String::from_utf8_lossy(&table), index))
}

fn has_second_listener(table: &str, index: u32) -> bool {
    table.lines().any(|line| {
        matches!(Vec::from_iter(line.split_ascii_whitespace())[..], [of, _, users, _, ALL_HOSTS]
            if of.parse() == Ok(index) && users.parse().is_ok_and(|users: u32| users > 1))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_group_of_all_hosts_on_this_interface_counts() {
        let table = "\
3    eth1            1     0     01005e000001
3    eth1            2     0     0180c200000e
31   eth2            2     0     01005e000001
";
        assert!(!has_second_listener(table, 3));
        assert!(has_second_listener(table, 31));
    }
}
