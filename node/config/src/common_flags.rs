//! The flags that must agree between the members of a cluster.
//!
//! With different values, the result of a request, the protection of the data or the stability of the leader would depend on which
//! node has the client or leads. Flags for addresses, resources and local storage may differ. Members with different settings for
//! TLS between nodes or different cluster secrets cannot connect at all.

use std::collections::BTreeMap;

use millstream_objects::Encryption;

use super::{ClientCertificates, Config, RespMode};

impl Config {
    /// Those flags with their values, except the ones that have no effect on this node. Nodes of different versions compare these
    /// texts, so they must not change. `is_default_user_open`: the user `default` is enabled and needs no password.
    pub fn common_flags(&self, is_default_user_open: bool) -> BTreeMap<String, String> {
        let Self { limits, raft, resp, security, .. } = self;
        let switch = |is_set: bool| if is_set { "set" } else { "not set" }.to_owned();
        let client_certificates = match security.client_certificates {
            ClientCertificates::None => "none",
            ClientCertificates::Optional => "optional",
            ClientCertificates::Required => "required",
        };
        let resp_mode = match resp.mode {
            RespMode::Standalone => "standalone",
            RespMode::OnePrimary => "one-primary",
            RespMode::Cluster => "cluster",
        };
        let encryption = match &self.archive.encryption {
            None => switch(false),
            Some(Encryption::S3) => "s3".to_owned(),
            Some(Encryption::Kms(None)) => "kms".to_owned(),
            Some(Encryption::Kms(Some(key))) => format!("kms:{key}"),
        };
        let has_resp = resp.listen.is_some();
        let flags = [
            (
                "--archive",
                Some(self.archive.store.as_ref().map_or_else(|| switch(false), |it| it.location().to_owned())),
            ),
            ("--archive-encryption", self.archive.store.is_some().then_some(encryption)),
            ("--compare-interval-ms", Some(self.checks.compare_interval.as_millis().to_string())),
            ("--election-ms", Some(format!("{}-{}", raft.election_ms_min, raft.election_ms_max))),
            ("--entry-bytes-max", Some(limits.entry_bytes_max.to_string())),
            ("--heartbeat-ms", Some(raft.heartbeat_ms.to_string())),
            ("--leader-timeout-ms", Some(raft.leader_timeout_ms.map_or_else(|| switch(false), |ms| ms.to_string()))),
            ("--no-scripts", Some(switch(!limits.allows_scripts))),
            ("--require-auth", is_default_user_open.then(|| switch(security.must_authenticate()))),
            ("--resp-mode", has_resp.then(|| resp_mode.to_owned())),
            ("--script-time-ms", limits.allows_scripts.then(|| limits.script_time_max.as_millis().to_string())),
            ("--sentinel-name", has_resp.then(|| resp.sentinel_name.clone())),
            ("--sentinel-without-auth", has_resp.then(|| switch(resp.sentinel_without_auth))),
            ("--tls-cert", Some(switch(security.client_tls.is_some()))),
            ("--tls-client-auth", security.client_tls.as_ref().map(|_| client_certificates.to_owned())),
            ("--trace-every", self.traces.as_ref().map(|traces| traces.every.to_string())),
        ];
        flags.into_iter().filter_map(|(flag, value)| Some((flag.to_owned(), value?))).collect()
    }
}
