//! The settings of one location, as in `s3://BUCKET/PREFIX?region=NAME&credentials-file=FILE`.
//!
//! No message repeats a part of the text, because an operator may have put a key there.

use std::collections::BTreeSet;

use percent_encoding::percent_decode_str;

use super::S3Options;

const NAMES: [&str; 5] = ["region", "endpoint", "credentials-file", "cloud-role", "virtual-hosted"];

/// A location without its scheme.
pub(crate) struct Place<'a> {
    /// `BUCKET/PREFIX`.
    pub(super) path: &'a str,
    /// Identifies the location, and has no credentials. It includes the setting `endpoint`, because two servers can have buckets of
    /// the same name.
    pub(crate) name: String,
    pub(crate) options: S3Options,
    /// The location asks for the cloud role, so the keys in the environment belong to another location.
    pub(super) ignores_keys: bool,
}

impl<'a> Place<'a> {
    /// The settings in `text` replace those of `defaults`.
    pub(crate) fn parse(text: &'a str, defaults: &S3Options) -> Result<Self, String> {
        // Version 0.4.0 accepted a question mark in a prefix.
        let has_settings = |rest: &str| rest.contains('=') || NAMES.iter().any(|name| rest.starts_with(name));
        let (path, settings) = text.split_once('?').filter(|(_, rest)| has_settings(rest)).unwrap_or((text, ""));
        let mut name = format!("s3://{}", path.trim_end_matches('/'));
        let mut options = defaults.clone();
        let mut given = BTreeSet::new();
        for setting in settings.split_terminator('&') {
            let (key, value) = setting.split_once('=').unwrap_or((setting, ""));
            let value = percent_decode_str(value).decode_utf8_lossy().into_owned();
            let switch = || value.parse().map_err(|_| format!("the setting {key} must be true or false"));
            match key {
                "cloud-role" => options.uses_cloud_role = switch()?,
                "virtual-hosted" => options.is_virtual_hosted = switch()?,
                _ if NAMES.contains(&key) && value.is_empty() => {
                    return Err(format!("the setting {key} needs a value"));
                }
                "region" => options.region = Some(value),
                "credentials-file" => options.credentials_file = Some(value.into()),
                "endpoint" => {
                    name = format!("{name}?endpoint={}", value.trim_end_matches('/'));
                    options.endpoint = Some(value);
                }
                _ => {
                    return Err(format!(
                        "a location has only the settings {}; keys belong in a file",
                        NAMES.join(", ")
                    ));
                }
            }
            if !given.insert(key) {
                return Err(format!("the setting {key} is given twice"));
            }
        }
        let ignores_keys = given.contains("cloud-role") && options.uses_cloud_role;
        if ignores_keys {
            if given.contains("credentials-file") {
                return Err("the settings cloud-role and credentials-file exclude each other".to_owned());
            }
            options.credentials_file = None;
        }
        Ok(Self { path, name, options, ignores_keys })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_replace_only_their_own_defaults() {
        let defaults =
            S3Options { region: Some("west".into()), credentials_file: Some("keys".into()), ..S3Options::default() };
        let place =
            Place::parse("b/p/?credentials-file=/a%26b&endpoint=http://127.0.0.1:9/", &defaults).expect("it succeeds");
        assert_eq!((place.path, &*place.name), ("b/p/", "s3://b/p?endpoint=http://127.0.0.1:9"));
        assert_eq!((place.options.region, place.options.credentials_file), (Some("west".into()), Some("/a&b".into())));

        let place = Place::parse("b?region=east&cloud-role=true", &defaults).expect("it succeeds");
        assert_eq!((&*place.name, place.ignores_keys), ("s3://b", true));
        assert_eq!((place.options.region, place.options.credentials_file), (Some("east".into()), None));
        assert_eq!(Place::parse("b/why?not", &defaults).expect("it succeeds").path, "b/why?not");
    }

    #[test]
    fn invalid_settings_are_refused_and_not_repeated() {
        for settings in [
            "secret=SECRET",
            "region=a&SECRET",
            "region=",
            "region=a&region=SECRET",
            "cloud-role",
            "virtual-hosted=SECRET",
            "cloud-role=true&credentials-file=SECRET",
        ] {
            let problem = Place::parse(&format!("b?{settings}"), &S3Options::default()).err().expect(settings);
            assert!(!problem.contains("SECRET"), "{problem}");
        }
    }
}
