//! The user as whom a fed program runs.

use std::str::FromStr;

use trawl_account::Account;

pub(crate) const NO_HOME: &str = "/nonexistent";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct User {
    pub account: Account,
    pub home: String,
}

impl User {
    fn find(text: &str, passwd: &str) -> Option<Self> {
        let entry = passwd
            .lines()
            .find_map(|line| match line.split(':').collect::<Vec<_>>()[..] {
                [name, _, uid, gid, _, home, _] if name == text => Some(((uid, gid), home)),
                _ => None,
            });
        let ((uid, gid), home) = entry.or_else(|| Some((text.split_once(':')?, NO_HOME)))?;
        Some(Self {
            account: Account {
                uid: uid.parse().ok()?,
                gid: gid.parse().ok()?,
            },
            home: home.into(),
        })
    }
}

impl FromStr for User {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let passwd = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
        Self::find(text, &passwd).ok_or("is not in /etc/passwd; name a user from there, or write UID:GID")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_is_a_name_or_two_numbers() {
        let find = |text| {
            User::find(text, "root:x:0:0::/:\nids:x:998:997::/:\n").map(|u| (u.account.uid, u.account.gid))
        };
        assert_eq!(
            ["ids", "5:6", "id", "5"].map(find),
            [Some((998, 997)), Some((5, 6)), None, None]
        );
    }
}
