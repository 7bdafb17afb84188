//! The addresses that an ACL applies to: one, or a range in CIDR notation.

use ipnet::IpNet;
use std::net::IpAddr;

/// The addresses that begin with the same bits. A range of IPv4 has no address of IPv6, and the other way round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AddressRange(IpNet);

impl AddressRange {
    /// Parses `ADDRESS/BITS`. The address may have more bits set, as in `10.0.0.7/24`.
    pub fn parse(text: &str) -> Option<AddressRange> {
        // The parser of `IpNet` refuses `10.0.0.0/008`, so a stored rule that denies it would no longer apply.
        let (address, bits) =
            text.split_once('/').filter(|(_, bits)| bits.bytes().all(|byte| byte.is_ascii_digit()))?;
        IpNet::new(address.parse().ok()?, bits.parse().ok()?).ok().map(AddressRange)
    }

    /// The range that has only this address.
    pub(super) fn of(address: IpAddr) -> AddressRange {
        AddressRange(address.into())
    }

    pub(super) fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_has_the_addresses_with_its_prefix() {
        for (range, inside, outside) in [
            ("10.0.0.0/24", "10.0.0.255", "10.0.1.0"),
            ("10.0.0.7/24", "10.0.0.0", "9.255.255.255"),
            ("10.0.0.7/32", "10.0.0.7", "10.0.0.6"),
            ("10.0.0.0/008", "10.255.0.0", "::ffff:10.0.0.1"),
            ("::ffff:10.0.0.0/104", "::ffff:10.0.0.1", "10.0.0.1"),
            ("::1/128", "::1", "::"),
            ("0.0.0.0/0", "255.255.255.255", "::1"),
            ("2001:db8::/33", "2001:db8:7fff::1", "2001:db8:8000::"),
            ("::/0", "::1", "10.0.0.1"),
        ] {
            let contains = |address: &str| AddressRange::parse(range).unwrap().contains(address.parse().unwrap());
            assert!(contains(inside) && !contains(outside), "{range}");
        }
    }

    #[test]
    fn other_texts_are_no_range() {
        for text in
            ["10.0.0.0", "10.0.0.0/", "10.0.0.0/33", "10.0.0.0/+8", "10.0/8", "host/8", "::/129", "/8", "::/1/1"]
        {
            assert_eq!(AddressRange::parse(text), None, "{text}");
        }
    }
}
