//! A timer queue for the clients of a workload.

use sim_core::Time;

/// A sentinel that sorts after every real alarm.
const UNSET: (Time, u32) = (Time(u64::MAX), u32::MAX);

/// A set of timers, with at most one timer per client.
///
/// A client's deadline changes with every command. It is cheaper to let the old alarm fire early
/// than to reset the alarm each time.
#[derive(Debug, Clone)]
pub(crate) struct ClientTimers {
    /// A tournament tree. The second half of the vector holds the alarm of each client. Entry `i`
    /// is the earlier of entries `2 * i` and `2 * i + 1`, so entry 1 is the earliest alarm.
    tree: Vec<(Time, u32)>,
}

impl ClientTimers {
    pub(crate) fn new(clients: u32) -> ClientTimers {
        ClientTimers { tree: vec![UNSET; 2 * clients.max(1) as usize] }
    }

    /// Returns the earliest alarm and its client.
    #[inline]
    pub(crate) fn first(&self) -> Option<(Time, u32)> {
        Some(self.tree[1]).filter(|&first| first != UNSET)
    }

    /// Like [`set`](ClientTimers::set), but never postpones an existing alarm.
    #[inline]
    pub(crate) fn set_if_earlier(&mut self, client: usize, deadline: Option<Time>) {
        let current = self.tree[self.tree.len() / 2 + client];
        if deadline.is_none_or(|time| (time, client as u32) < current) {
            self.set(client, deadline);
        }
    }

    /// Replaces the alarm of a client.
    pub(crate) fn set(&mut self, client: usize, deadline: Option<Time>) {
        let mut index = self.tree.len() / 2 + client;
        let mut earliest = deadline.map_or(UNSET, |time| (time, client as u32));

        // Walk from the leaf towards the root, until an entry is already up to date.
        while self.tree[index] != earliest {
            self.tree[index] = earliest;
            if index <= 1 {
                break;
            }
            let sibling = index ^ 1;
            earliest = earliest.min(self.tree[sibling]);
            index /= 2;
        }
    }

    pub(crate) fn clear(&mut self) {
        self.tree.fill(UNSET);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bring_forward_never_postpones_an_alarm() {
        let mut timers = ClientTimers::new(2);
        timers.set(0, Some(Time(30)));
        timers.set(1, Some(Time(20)));
        assert_eq!(timers.first(), Some((Time(20), 1)));
        timers.set_if_earlier(0, Some(Time(10)));
        assert_eq!(timers.first(), Some((Time(10), 0)));
        timers.set_if_earlier(0, Some(Time(40)));
        assert_eq!(timers.first(), Some((Time(10), 0)));
        timers.set(0, Some(Time(40)));
        assert_eq!(timers.first(), Some((Time(20), 1)));
        timers.set_if_earlier(1, None);
        assert_eq!(timers.first(), Some((Time(40), 0)), "`None` should clear the alarm");
        timers.clear();
        assert_eq!(timers.first(), None);
        timers.set_if_earlier(1, Some(Time(50)));
        assert_eq!(timers.first(), Some((Time(50), 1)));
    }

    proptest::proptest! {
        #[test]
        fn first_alarm_is_the_minimum(
            clients in 1..12_u32,
            changes in proptest::collection::vec((0..12_u32, proptest::option::of(0..9_u64)), 0..60),
        ) {
            let (mut alarms, mut model) = (ClientTimers::new(clients), vec![None; clients as usize]);
            for (client, time) in changes {
                let client = client % clients;
                alarms.set(client as usize, time.map(Time));
                model[client as usize] = time.map(|time| (Time(time), client));
                assert_eq!(alarms.first(), model.iter().flatten().min().copied());
            }
        }
    }
}
