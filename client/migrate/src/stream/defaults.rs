//! Keeps the target's defaults by pattern away from the copies.
//!
//! A retention would trim a copy, possibly just after its comparison. A capacity would refuse its entries, and a policy would expire
//! the leases of its pending entries while no worker runs. So a stream or a group that would get one of them is not created.

use std::cell::{Cell, RefCell};

use millstream_streams::redis::glob;
use millstream_text::escape::bytes_as_text;

use super::info::StreamInfo;
use crate::error::{Error, Result};
use crate::net::commands::command;
use crate::net::link::Link;
use crate::net::reply::Element;
use crate::report::{Finding, Report, Subject};

/// As XDEFAULTS LIST names them. Offloading does not change what a stream contains.
const SETTINGS: [&str; 3] = ["retention", "capacity", "policy"];
const ADVICE: &str = "remove the defaults with `millstream defaults delete`, migrate, then set them again and run \
                      `millstream defaults apply`";

/// One setting of one pattern.
struct Setting {
    name: &'static str,
    pattern: Vec<u8>,
    /// False for NONE, which is an exception from shorter patterns.
    has_options: bool,
}

#[derive(Default)]
pub(crate) struct Defaults {
    /// In the byte order of their patterns.
    settings: RefCell<Vec<Setting>>,
    /// The target has refused to list them. Asking in each pass would fill its ACL LOG.
    is_refused: Cell<bool>,
}

impl Defaults {
    /// Reads the defaults of a target that is Millstream. A refusal is only a note, because a migration needs no administrator.
    pub(crate) async fn refresh(&self, target: &Link, report: &Report<'_>) -> Result<()> {
        if self.is_refused.get() {
            return Ok(());
        }
        match target.call(command!["XDEFAULTS", "LIST"]).await {
            Ok([list]) => *self.settings.borrow_mut() = parse(list.element())?,
            Err(Error::Rejected(cause)) => {
                self.is_refused.set(true);
                let reason = format!(
                    "cannot list the defaults of the target ({cause}). A retention, a capacity or a policy for the selected streams \
                     would change their copies, also after the verdict. If `millstream defaults list` shows one, {ADVICE}"
                );
                report.finding(Finding::Note, Subject::Server, &reason)?;
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Fails with [`Error::Limit`] if the copy would get a setting. `target` is `None` if the stream will be created.
    pub(super) fn check(&self, stream: &[u8], source: &StreamInfo, target: Option<&StreamInfo>) -> Result<()> {
        let creates_group = source.groups.keys().any(|name| target.is_none_or(|it| !it.groups.contains_key(name)));
        let settings = self.settings.borrow();
        let found: Vec<String> = SETTINGS
            .into_iter()
            .filter(|name| if *name == "policy" { creates_group } else { target.is_none() })
            .filter_map(|name| {
                let matching = settings.iter().filter(|it| it.name == name && glob::matches(&it.pattern, stream));
                let chosen = matching.max_by_key(|it| it.pattern.len()).filter(|it| it.has_options)?;
                Some(format!("the {name} for {}", bytes_as_text(&chosen.pattern)))
            })
            .collect();
        if found.is_empty() {
            return Ok(());
        }
        Err(Error::Limit(format!("defaults of the target could change the copy ({}); {ADVICE}", found.join(", "))))
    }
}

fn parse(list: Element<'_>) -> Result<Vec<Setting>> {
    let mut settings = Vec::new();
    for defaults in list.items()? {
        for name in SETTINGS {
            if let Some(options) = defaults.optional_field(name)? {
                let pattern = defaults.field("pattern")?.bytes()?.to_vec();
                settings.push(Setting { name, pattern, has_options: has_options(options)? });
            }
        }
    }
    Ok(settings)
}

fn has_options(options: Element<'_>) -> Result<bool> {
    let mut items = options.items()?;
    while let (Some(name), Some(value)) = (items.next(), items.next()) {
        let is_unset = value.is_null() || value.items().is_ok_and(|mut list| list.next().is_none());
        // A retention without limits also has `references`.
        if !is_unset && name.bytes()? != b"references" {
            return Ok(true);
        }
    }
    Ok(false)
}
