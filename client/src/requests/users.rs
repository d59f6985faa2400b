//! Users and their permissions.

use millstream_proto::admin::v1 as admin;

use crate::{Client, Error, User};

impl Client {
    /// Creates a user or changes one, and returns it. The rules are those of Redis's ACL SETUSER, such as `on`,
    /// `>password`, `~orders:*`, `+@read` and `+xadd`; all are applied, or none. A new user is disabled and may do
    /// nothing.
    ///
    /// Errors: INVALID_ARGUMENT if a rule is not valid, or if no user could change the users afterwards.
    pub async fn set_user(
        &self,
        name: impl Into<String>,
        rules: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<User, Error> {
        let rules = rules.into_iter().map(Into::into).collect();
        let response = self.call(admin::SetUserRequest { name: name.into(), rules }).await?;
        Ok(response.user.unwrap_or_default())
    }

    /// Deletes users, and returns how many there were. The user `default` cannot be deleted.
    pub async fn delete_users(&self, names: impl IntoIterator<Item = impl Into<String>>) -> Result<u64, Error> {
        let names = names.into_iter().map(Into::into).collect();
        Ok(self.call(admin::DeleteUsersRequest { names }).await?.deleted)
    }

    /// The users, ordered by name, without their passwords.
    pub async fn list_users(&self) -> Result<Vec<User>, Error> {
        Ok(self.call(admin::ListUsersRequest {}).await?.users)
    }
}
