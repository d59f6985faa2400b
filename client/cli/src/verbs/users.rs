//! `users list|set|delete`.

use std::path::PathBuf;

use clap::Subcommand;
use millstream_client::{Client, User};
use millstream_proto::admin::v1 as admin;
use serde_json::json;

use crate::error::CliError;
use crate::login;
use crate::output::Output;

#[derive(Subcommand)]
pub(crate) enum Users {
    /// Lists the users and their rules
    List,
    /// Creates or changes a user with rules of Redis's ACL SETUSER, such as: on '~orders:*' +@read +xadd. A new user is
    /// disabled and may do nothing. Options must come before the name
    ///
    /// Three further rules set limits that each node enforces: max-connections=N, max-write-rate=SIZE (per second) and
    /// max-script-ms=N. The value none removes a limit.
    Set {
        /// The name of the user
        name: String,
        /// The rules, which are applied in this order
        #[arg(value_name = "RULE", allow_hyphen_values = true)]
        rules: Vec<String>,
        /// Adds the password in this file, so that it is not part of the command line
        #[arg(long, value_name = "FILE")]
        add_password_file: Option<PathBuf>,
    },
    /// Deletes users
    Delete {
        /// The users to delete
        #[arg(required = true)]
        names: Vec<String>,
    },
}

impl Users {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        match self {
            Self::List => {
                let admin::ListUsersResponse { users, mut limits } = client.call(admin::ListUsersRequest {}).await?;
                table(users.into_iter().map(|user| (limits.remove(&user.name), user)).collect(), out)
            }
            Self::Set { name, mut rules, add_password_file } => {
                if let Some(option) = rules.iter().find(|rule| rule.starts_with("--")) {
                    return Err(CliError::Usage(format!("{option} must come before the user name")));
                }
                if let Some(file) = add_password_file {
                    rules.push(format!(">{}", login::password(&file)?));
                }
                let admin::SetUserResponse { user, limits } =
                    client.call(admin::SetUserRequest { name, rules }).await?;
                table(vec![(Some(limits).filter(|limits| !limits.is_empty()), user.unwrap_or_default())], out)
            }
            Self::Delete { names } => {
                let deleted = client.delete_users(names).await?;
                Ok(out.result(format!("deleted {deleted}"), json!({ "deleted": deleted }))?)
            }
        }
    }
}

/// Each user comes after its limits.
fn table(users: Vec<(Option<String>, User)>, out: &mut Output) -> Result<(), CliError> {
    let rows = users.into_iter().map(|(limits, user)| {
        let User { name, enabled, no_password, passwords, commands, streams } = user;
        [
            name.into(),
            enabled.into(),
            no_password.into(),
            passwords.into(),
            commands.into(),
            streams.into(),
            limits.into(),
        ]
    });
    Ok(out.table(["user", "enabled", "no_password", "passwords", "commands", "streams", "limits"], rows.collect())?)
}
