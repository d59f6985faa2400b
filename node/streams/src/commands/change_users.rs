use std::collections::BTreeSet;

use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::cluster::users::{DEFAULT_USER, User};
use crate::encoding::digest::Summary;
use crate::limits::USERS_MAX;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// Creates, replaces and deletes users, all at once (ACL SETUSER, ACL DELUSER).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ChangeUsers {
    /// Users to create or to replace, each name once.
    #[n(0)]
    pub set: Vec<User>,
    /// Names of users to delete. Names without a user are ignored. The default user cannot be deleted.
    #[n(1)]
    pub delete: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct UsersChanged {
    /// Number of deleted users.
    #[n(0)]
    pub deleted: u64,
}

impl Apply for ChangeUsers {
    type Reply = UsersChanged;

    fn keys(&self) -> Vec<&StreamName> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        Refusal::check_limit("users", (self.set.len() + self.delete.len()) as u64, USERS_MAX as u64)?;
        self.set.iter().try_for_each(User::check)?;
        if self.delete.iter().any(|name| name == DEFAULT_USER) {
            return Err(Refusal::invalid("users", "the default user cannot be deleted"));
        }
        let names: BTreeSet<_> = self.set.iter().map(|user| &user.name).chain(&self.delete).collect();
        if names.len() < self.set.len() + self.delete.len() {
            return Err(Refusal::invalid("users", "a name occurs twice"));
        }
        Ok(())
    }

    fn summarize(&self, reply: &UsersChanged, summary: &mut Summary) {
        summary.number(reply.deleted);
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<UsersChanged, Stop> {
        let users = &mut context.state.users;
        let index = context.index;
        let deleted = self.delete.iter().filter(|name| users.contains(name)).count();
        let created = self.set.iter().filter(|user| !users.contains(&user.name)).count();
        Refusal::check_limit("users", (users.len() + created - deleted) as u64, USERS_MAX as u64)?;
        self.delete.iter().for_each(|name| users.delete(name, index));
        self.set.iter().for_each(|user| users.set(user.clone(), index));
        Ok(UsersChanged { deleted: deleted as u64 })
    }
}
