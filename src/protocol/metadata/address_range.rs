//! The addresses that an ACL applies to: one, or a range in CIDR notation.

use std::net::IpAddr;

/// The addresses that begin with the same bits. A range of IPv4 has no address of IPv6, and the other way round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AddressRange {
    address: IpAddr,
    prefix_bits: u32,
}

impl AddressRange {
    /// Parses `ADDRESS/BITS`. The address may have more bits set, as in `10.0.0.7/24`.
    pub fn parse(text: &str) -> Option<AddressRange> {
        let (address, bits) =
            text.split_once('/').filter(|(_, bits)| bits.bytes().all(|byte| byte.is_ascii_digit()))?;
        let (whole, prefix_bits) = (AddressRange::of(address.parse().ok()?), bits.parse().ok()?);
        (prefix_bits <= whole.prefix_bits).then_some(AddressRange { prefix_bits, ..whole })
    }

    /// The range that has only this address.
    pub(super) fn of(address: IpAddr) -> AddressRange {
        AddressRange { address, prefix_bits: if address.is_ipv4() { 32 } else { 128 } }
    }

    pub(super) fn contains(&self, address: IpAddr) -> bool {
        let common_bits = match (self.address, address) {
            (IpAddr::V4(one), IpAddr::V4(other)) => (one.to_bits() ^ other.to_bits()).leading_zeros(),
            (IpAddr::V6(one), IpAddr::V6(other)) => (one.to_bits() ^ other.to_bits()).leading_zeros(),
            _ => return false,
        };
        common_bits >= self.prefix_bits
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
