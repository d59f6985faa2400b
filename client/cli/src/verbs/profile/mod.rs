//! `profile save|list|show|use|remove`: saved settings for connections.

mod file;
mod target;

use std::path::PathBuf;

use clap::Subcommand;
use millstream_client::{Client, ClientOptions};
use millstream_text::escape;
use serde_json::{Value, json};

use self::file::{Profile, Profiles};
pub(crate) use self::target::Target;
use crate::error::CliError;
use crate::login;
use crate::output::{Format, Output};
use crate::table::Align::Left;
use crate::table::Table;

#[derive(Subcommand)]
pub(crate) enum ProfileVerb {
    /// Saves --endpoints, --user, --password-file and the TLS options, or their environment variables, under a name
    ///
    /// A profile of that name is replaced. It holds the paths of the files, and never a password.
    Save {
        /// The name of the profile
        #[arg(value_parser = name)]
        name: String,
    },
    /// Lists the profiles
    List,
    /// Prints the settings of a profile
    Show {
        /// The profile [default: --profile, or the default profile]
        name: Option<String>,
    },
    /// Makes a profile the default for commands that name neither a profile nor endpoints
    Use {
        /// The new default profile
        #[arg(required_unless_present = "none")]
        name: Option<String>,
        /// Have no default profile
        #[arg(long, conflicts_with = "name")]
        none: bool,
    },
    /// Removes a profile, but not the files that it names
    Remove {
        /// The profile to remove
        name: String,
    },
}

fn name(text: &str) -> Result<String, String> {
    let is_valid = (1..=64).contains(&text.chars().count())
        && text.starts_with(char::is_alphanumeric)
        && text.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c));
    let expected = "expected a letter or digit, then up to 63 letters, digits, -, _ or .";
    if is_valid { Ok(text.to_owned()) } else { Err(expected.to_owned()) }
}

impl ProfileVerb {
    pub(crate) fn run(self, target: Target, out: &mut Output) -> Result<(), CliError> {
        match self {
            Self::Save { name } => {
                let profile = checked(target)?;
                Profiles::update(|all| {
                    all.profiles.insert(name.clone(), profile);
                    Ok(())
                })?;
                let text = format!("saved; select it with --profile {name}, or `millstream profile use {name}`");
                out.result(text, json!({ "saved": name }))?;
            }
            Self::List => list(&Profiles::load()?, out)?,
            Self::Show { name } => {
                let all = Profiles::load()?;
                let name = name.or(target.profile).or(all.default.clone());
                let name = name.ok_or_else(|| CliError::Usage("there is no default profile: name one".to_owned()))?;
                let json = as_json(&all, &name, all.get(&name)?);
                out.result(as_text(&json), json)?;
            }
            Self::Use { name, none: _ } => {
                Profiles::update(|all| {
                    name.as_deref().map(|name| all.get(name)).transpose()?;
                    all.default = name.clone();
                    Ok(())
                })?;
                let text = format!("the default profile is {}", escape::line(name.as_deref().unwrap_or("unset")));
                out.result(text, json!({ "default": name }))?;
            }
            Self::Remove { name } => {
                Profiles::update(|all| {
                    all.get(&name)?;
                    all.profiles.remove(&name);
                    all.default.take_if(|default| *default == name);
                    Ok(())
                })?;
                out.result("removed", json!({ "removed": name }))?;
            }
        }
        Ok(())
    }
}

/// The options as a profile, unless a command would refuse them. It makes no connection.
fn checked(Target { endpoints, login, .. }: Target) -> Result<Profile, CliError> {
    let absolute = |path: &Option<PathBuf>| {
        let path = path.as_ref().map(std::path::absolute).transpose();
        path.map_err(|error| CliError::Usage(format!("cannot make a path absolute: {error}")))
    };
    let mut profile = Profile {
        endpoints,
        user: login.user.clone(),
        password_file: absolute(&login.password_file)?,
        tls_ca: absolute(&login.tls_ca)?,
        tls_cert: absolute(&login.tls_cert)?,
        tls_key: absolute(&login.tls_key)?,
    };
    profile.check().map_err(CliError::Usage)?;
    profile.password_file.as_deref().map(login::password).transpose()?;
    let connector = login.connector(&profile.endpoints)?;
    Client::connect(ClientOptions { connector, ..ClientOptions::new(&profile.endpoints) })?;
    Ok(profile)
}

fn list(all: &Profiles, out: &mut Output) -> std::io::Result<()> {
    let row = |(name, profile): (&String, &Profile)| {
        let yes_if = |is_true: bool| if is_true { "yes" } else { "-" }.to_owned();
        let user = profile.user.clone().unwrap_or("-".to_owned());
        let is_default = all.default.as_ref() == Some(name);
        [name.clone(), yes_if(is_default), profile.endpoints.join(","), user, yes_if(profile.tls_ca.is_some())]
    };
    match out.format() {
        Format::Json => all.profiles.iter().try_for_each(|(name, profile)| out.json(as_json(all, name, profile))),
        Format::Text if all.profiles.is_empty() => {
            out.text("no profiles; `millstream profile save NAME --endpoints HOST` saves one")
        }
        Format::Text => {
            let titles = ["profile", "default", "endpoints", "user", "tls"].map(|title| (title, Left));
            out.text_table(&Table::new(titles, all.profiles.iter().map(row)))
        }
    }
}

fn as_json(all: &Profiles, name: &str, profile: &Profile) -> Value {
    let path = |path: &Option<PathBuf>| path.as_ref().map(|path| path.display().to_string());
    json!({
        "profile": name,
        "default": all.default.as_deref() == Some(name),
        "endpoints": profile.endpoints,
        "user": profile.user,
        "password_file": path(&profile.password_file),
        "tls_ca": path(&profile.tls_ca),
        "tls_cert": path(&profile.tls_cert),
        "tls_key": path(&profile.tls_key),
    })
}

/// A line for each member of [`as_json`] that has a value.
fn as_text(json: &Value) -> String {
    let line = |(key, value): (&String, &Value)| {
        let text = match value {
            Value::Null => return None,
            Value::String(text) => text.clone(),
            Value::Array(items) => items.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(","),
            value => value.to_string(),
        };
        Some(format!("{:<16}{}", key.replace('_', " "), escape::line(&text)))
    };
    json.as_object().into_iter().flatten().filter_map(line).collect::<Vec<_>>().join("\n")
}
