//! The bytes per second that recurring schedules append, by the users who have declared them.

use crate::types::cow_map::CowMap;

#[derive(Debug, Clone, Default)]
pub(crate) struct TickRates(CowMap<String, u64>);

impl TickRates {
    pub(crate) fn of(&self, user: &str) -> u64 {
        self.0.get(&user.to_owned()).copied().unwrap_or(0)
    }

    pub(super) fn add(&mut self, user: &str, rate: u64) {
        self.0.insert(user.to_owned(), self.of(user) + rate);
    }

    pub(super) fn subtract(&mut self, user: &str, rate: u64) {
        match self.of(user).saturating_sub(rate) {
            0 => self.0.remove(&user.to_owned()),
            rest => self.0.insert(user.to_owned(), rest),
        };
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, u64)> {
        self.0.iter().map(|(user, rate)| (user.as_str(), *rate))
    }
}
