//! Derives `service_config.json` from the requests of the methods. After a change of a `.proto` file, run
//! `proto/generate.sh`.

use std::{env, fs};

use millstream_proto::DESCRIPTORS;
use prost_reflect::{DescriptorPool, MethodDescriptor};

const PATH: &str = "service_config.json";

const START: &str = r#"{
  "loadBalancingConfig": [
    {
      "outlier_detection": {
        "interval": { "seconds": 1, "nanos": 0 },
        "base_ejection_time": { "seconds": 5, "nanos": 0 },
        "max_ejection_time": { "seconds": 30, "nanos": 0 },
        "max_ejection_percent": 30,
        "failure_percentage_ejection": { "threshold": 85, "minimum_hosts": 2, "request_volume": 1 },
        "child_policy": [{ "round_robin": {} }]
      }
    },
    { "round_robin": {} }
  ],
  "healthCheckConfig": { "serviceName": "millstream.v1.StreamService" },
  "methodConfig": ["#;

const RETRY_POLICY: &str = r#""retryPolicy": {
        "maxAttempts": 5,
        "initialBackoff": "0.25s",
        "maxBackoff": "5s",
        "backoffMultiplier": 3,
        "retryableStatusCodes": ["UNAVAILABLE", "UNKNOWN", "RESOURCE_EXHAUSTED"]
      }"#;

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Retried,
    /// Retried, and may wait for entries.
    Blocking,
    Streaming,
}

impl Kind {
    /// Panics for a unary method that is not safe to retry.
    fn of(method: &MethodDescriptor) -> Kind {
        if method.is_server_streaming() {
            return Kind::Streaming;
        }
        let has_field_of =
            |name| method.input().fields().any(|it| it.kind().as_message().is_some_and(|it| it.name() == name));
        // A session whose id was lost expires.
        let is_safe =
            has_field_of("RequestIdentity") || has_field_of("ReadOptions") || method.name().ends_with("Session");
        assert!(is_safe, "the request of {} needs a RequestIdentity or ReadOptions", method.full_name());
        if method.input().get_field_by_name("wait").is_some() { Kind::Blocking } else { Kind::Retried }
    }

    /// Retries must end before a request key expires, but a timeout must not end the longest wait early.
    fn settings(self) -> String {
        let retried =
            |timeout| format!("\"waitForReady\": true,\n      \"timeout\": \"{timeout}\",\n      {RETRY_POLICY}");
        match self {
            Kind::Retried => retried("60s"),
            Kind::Blocking => retried("3660s"),
            Kind::Streaming => r#""waitForReady": false"#.to_owned(),
        }
    }
}

fn generate() -> String {
    let pool = DescriptorPool::decode(DESCRIPTORS).expect("descriptors decode");
    let configs = [Kind::Retried, Kind::Blocking, Kind::Streaming].map(|kind| {
        let mut names = Vec::new();
        for service in pool.services().filter(|service| service.package_name() == "millstream.v1") {
            for method in service.methods().filter(|method| Kind::of(method) == kind) {
                names.push(format!(
                    r#"        {{ "service": "{}", "method": "{}" }}"#,
                    service.full_name(),
                    method.name()
                ));
            }
        }
        format!("    {{\n      \"name\": [\n{}\n      ],\n      {}\n    }}", names.join(",\n"), kind.settings())
    });
    format!("{START}\n{}\n  ]\n}}\n", configs.join(",\n"))
}

#[test]
fn the_service_config_is_up_to_date() {
    if env::var_os("MILLSTREAM_GENERATE").is_some() {
        return fs::write(PATH, generate()).expect("written");
    }
    assert!(fs::read_to_string(PATH).expect("readable") == generate(), "{PATH} is out of date: run proto/generate.sh");
}
