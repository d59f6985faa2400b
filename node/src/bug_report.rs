//! This node's part of a bug report. It must contain no secret, entry or value.

use std::collections::BTreeMap;
use std::env::consts::{ARCH, OS};
use std::sync::Arc;

use bytes::Bytes;
use millstream_node_api::BugReport;
use millstream_node_world::Logging;

use crate::http::MetricsPage;

/// All sections of INFO except `errorstats`, whose error codes a script can choose.
const INFO_SECTIONS: [&str; 9] =
    ["server", "clients", "memory", "persistence", "stats", "replication", "cpu", "commandstats", "keyspace"];

pub(crate) fn collector(metrics: MetricsPage, logging: Arc<dyn Logging>) -> BugReport {
    Arc::new(move || Box::pin(collect(metrics.clone(), logging.clone())))
}

async fn collect(metrics: MetricsPage, logging: Arc<dyn Logging>) -> BTreeMap<String, String> {
    let service = &metrics.admin.service;
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let info = service.node().redis_server().map(|server| server.info(&INFO_SECTIONS.map(Bytes::from)));
    let sections = [
        ("system", format!("{OS} {} on {ARCH}; cores: {cores}; log filter: {}", kernel.trim(), logging.filter())),
        // The types of secrets and of object stores hide their keys in this format.
        ("configuration", format!("{:#?}", service.node().config())),
        ("limits", format!("{:#?}", service.node().cluster_limits())),
        ("info", info.unwrap_or_default().replace('\r', "")),
        ("metrics", crate::http::metrics_text(&metrics).await),
        ("log", logging.recent()),
    ];
    sections.into_iter().map(|(title, text)| (title.to_owned(), text)).collect()
}
