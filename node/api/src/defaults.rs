//! `millstream.v1.DefaultsService`.

use bytes::Bytes;
use millstream_node_config::Limits;
use millstream_proto::v1 as pb;
use millstream_streams::{
    Answer, ApplyDefaults, Blob, Command, Defaults, LocalLimits, Query, Reply, SetDefaults, Setting, SettingChange,
};

use super::call::{Call, Rpcs, call, query_call, write_call};
use super::errors::{ApiError, Result};
use super::parse::required;
use super::response::Payloads;
use super::{capacity, policy, streams};

pub(super) const RPCS: Rpcs = &[
    ("SetDefaults", call::<pb::SetDefaultsRequest>),
    ("DeleteDefaults", call::<pb::DeleteDefaultsRequest>),
    ("ListDefaults", call::<pb::ListDefaultsRequest>),
    ("PreviewDefaults", call::<pb::PreviewDefaultsRequest>),
    ("ApplyDefaults", call::<pb::ApplyDefaultsRequest>),
];

impl Call for pb::SetDefaultsRequest {
    write_call!("set_defaults", pb::SetDefaultsResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let pb::Defaults { retention, capacity, offload, policy, key_field } = required("defaults", self.defaults)?;
        let defaults = Defaults {
            retention: retention.map(streams::retention).transpose()?,
            capacity: capacity.map(capacity::parse),
            offload: offload.map(|it| LocalLimits { max_age_ms: it.max_age_ms, max_bytes: it.max_bytes }),
            policy: policy.map(policy::parse).transpose()?,
            key_field: key_field.as_ref().map(Blob::from),
        };
        Ok(SetDefaults { pattern: Blob::from(&self.pattern), defaults: Some(Box::new(defaults)) }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::SetDefaultsResponse> {
        let Reply::DefaultsSet(set) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::SetDefaultsResponse { replaced: set.existed, ..Default::default() })
    }
}

impl Call for pb::DeleteDefaultsRequest {
    write_call!("delete_defaults", pb::DeleteDefaultsResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(SetDefaults { pattern: Blob::from(&self.pattern), defaults: None }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::DeleteDefaultsResponse> {
        let Reply::DefaultsSet(set) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::DeleteDefaultsResponse { deleted: set.existed, ..Default::default() })
    }
}

impl Call for pb::ListDefaultsRequest {
    query_call!("list_defaults", pb::ListDefaultsResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(Query::Defaults { start: Blob::from(&self.page_token) }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::ListDefaultsResponse> {
        let Reply::Answer(Answer::Defaults(page)) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::ListDefaultsResponse {
            header: None,
            patterns: page.defaults.into_iter().map(pattern_message).collect(),
            next_page_token: page.next.as_ref().map(Bytes::from).unwrap_or_default(),
        })
    }
}

impl Call for pb::PreviewDefaultsRequest {
    write_call!("preview_defaults", pb::PreviewDefaultsResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(ApplyDefaults { pattern: Blob::from(&self.pattern), cursor: self.cursor, is_preview: true }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::PreviewDefaultsResponse> {
        let Reply::DefaultsApplied(step) = reply else { return Err(ApiError::mismatched()) };
        let changes = step.changes.into_iter().map(change_message).collect();
        Ok(pb::PreviewDefaultsResponse { changes, cursor: step.cursor, ..Default::default() })
    }
}

impl Call for pb::ApplyDefaultsRequest {
    write_call!("apply_defaults", pb::ApplyDefaultsResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(ApplyDefaults { pattern: Blob::from(&self.pattern), cursor: self.cursor, is_preview: false }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::ApplyDefaultsResponse> {
        let Reply::DefaultsApplied(step) = reply else { return Err(ApiError::mismatched()) };
        let changes = step.changes.into_iter().map(change_message).collect();
        Ok(pb::ApplyDefaultsResponse { changes, cursor: step.cursor, ..Default::default() })
    }
}

fn pattern_message((pattern, defaults): (Blob, Defaults)) -> pb::PatternDefaults {
    let defaults = pb::Defaults {
        retention: defaults.retention.map(streams::retention_message),
        capacity: defaults.capacity.map(capacity::message),
        offload: defaults.offload.map(|it| pb::OffloadLimits { max_age_ms: it.max_age_ms, max_bytes: it.max_bytes }),
        policy: defaults.policy.map(policy::message),
        key_field: defaults.key_field.as_ref().map(Bytes::from),
    };
    pb::PatternDefaults { pattern: Bytes::from(&pattern), defaults: Some(defaults) }
}

fn change_message(SettingChange { stream, setting, replaces, problem }: SettingChange) -> pb::SettingChange {
    pb::SettingChange {
        stream: stream.to_string(),
        setting: setting.name().to_owned(),
        group: if let Setting::Policy(group) = &setting { Some(group.to_string()) } else { None },
        entries_beyond: if let Setting::Retention(entries) = setting { Some(entries) } else { None },
        replaces,
        problem,
    }
}
