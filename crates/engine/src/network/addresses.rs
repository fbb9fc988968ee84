//! Interning of IP addresses as small integers.

use std::collections::BTreeMap;
use std::net::IpAddr;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AddressIx(pub(crate) u32);

/// The table of interned IP addresses.
#[derive(Debug, Clone, Default)]
pub(crate) struct AddressTable {
    all: Vec<IpAddr>,
    /// The index of each address. The keys are integers because they are faster to compare than
    /// `IpAddr`.
    indices: BTreeMap<u128, AddressIx>,
}

impl AddressTable {
    /// Interns an address and returns its index.
    pub(crate) fn intern(&mut self, ip: IpAddr) -> AddressIx {
        let all = &mut self.all;
        *self.indices.entry(address_bits(ip)).or_insert_with(|| {
            all.push(ip);
            AddressIx(all.len() as u32 - 1)
        })
    }

    #[inline]
    pub(crate) fn ip(&self, number: AddressIx) -> IpAddr {
        self.all[number.0 as usize]
    }
}

/// Converts an address to 128 bits, mapping IPv4 into IPv6.
pub(crate) fn address_bits(ip: IpAddr) -> u128 {
    match ip {
        IpAddr::V4(v4) => v4.to_ipv6_mapped().to_bits(),
        IpAddr::V6(v6) => v6.to_bits(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interning_is_stable() {
        let mut table = AddressTable::default();
        let (a, b) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        let numbers = [a, b, a].map(|ip| table.intern(ip));
        assert_eq!(numbers, [AddressIx(0), AddressIx(1), AddressIx(0)]);
        assert_eq!(numbers.map(|number| table.ip(number)), [a, b, a]);
    }
}
