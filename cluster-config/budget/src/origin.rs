//! The key for fair sharing between clients: a user or an IP address.

use std::{
    fmt,
    net::{IpAddr, Ipv6Addr, SocketAddr},
};

/// A user or, for unauthenticated clients, the source address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Origin {
    /// An IPv4 address or an IPv6 /64 network, because a single machine may use every address in that network.
    Address(IpAddr),
    /// An authenticated user, by a number that is unique within one budget, regardless of source address.
    User(u64),
}

impl From<SocketAddr> for Origin {
    fn from(address: SocketAddr) -> Self {
        address.ip().into()
    }
}

impl From<IpAddr> for Origin {
    fn from(address: IpAddr) -> Self {
        Self::Address(match address.to_canonical() {
            IpAddr::V6(address) => {
                let [a, b, c, d, ..] = address.segments();
                Ipv6Addr::new(a, b, c, d, 0, 0, 0, 0).into()
            }
            address => address,
        })
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(IpAddr::V4(address)) => address.fmt(formatter),
            Self::Address(IpAddr::V6(address)) => write!(formatter, "{address}/64"),
            Self::User(account) => write!(formatter, "user account {account}"),
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn addresses_that_one_machine_may_have_count_as_one() {
        let origin = |address: &str| Origin::from(address.parse::<SocketAddr>().unwrap());
        assert_eq!(origin("10.0.0.1:1"), origin("10.0.0.1:2"));
        assert_eq!(origin("10.0.0.1:1"), origin("[::ffff:10.0.0.1]:1"));
        assert_eq!(origin("[2001:db8:0:1::1]:1"), origin("[2001:db8:0:1:ffff::2]:1"));
        for (one, other) in [("10.0.0.1:1", "10.0.0.2:1"), ("[2001:db8:0:1::1]:1", "[2001:db8:0:2::1]:1")] {
            assert_ne!(origin(one), origin(other));
        }
        assert_eq!(origin("10.0.0.1:1").to_string(), "10.0.0.1");
        assert_eq!(origin("[2001:db8:0:1::1]:1").to_string(), "2001:db8:0:1::/64");
    }
}
