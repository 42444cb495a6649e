//! The user as whom a fed program runs.

use std::str::FromStr;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct User {
    pub uid: u32,
    pub gid: u32,
}

impl User {
    fn find(text: &str, passwd: &str) -> Option<Self> {
        let entry = passwd.lines().find_map(|line| {
            let mut fields = line.split(':');
            (fields.next()? == text).then(|| fields.nth(1).zip(fields.next()))?
        });
        let (uid, gid) = entry.or_else(|| text.split_once(':'))?;
        Some(Self {
            uid: uid.parse().ok()?,
            gid: gid.parse().ok()?,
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
        let find = |text| User::find(text, "root:x:0:0::/:\nids:x:998:997::/:\n").map(|u| (u.uid, u.gid));
        assert_eq!(
            ["ids", "5:6", "id", "5"].map(find),
            [Some((998, 997)), Some((5, 6)), None, None]
        );
    }
}
