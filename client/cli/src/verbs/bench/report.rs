//! The tables of the results.

use std::time::Duration;

use serde_json::{Value, json};

use super::driver::Measurement;
use super::record::Operation;
use crate::error::CliError;
use crate::output::Output;

/// The results of `bench append`.
pub(super) fn appends(measurements: &[Measurement], out: &mut Output) -> Result<(), CliError> {
    let header = [
        "clients",
        "connections",
        "appends",
        "appends_per_second",
        "p50_us",
        "p99_us",
        "max_us",
        "errors",
        "server_cpu_us_per_append",
        "bench_cpu_us_per_append",
        "log_syncs_per_append",
    ];
    let row = |measured: &Measurement| {
        let [p50, p99, max] = latencies(measured.totals.operations.first());
        let [servers_cpu, bench_cpu, syncs] = costs(measured);
        let appends = measured.totals.calls();
        [
            measured.clients.into(),
            measured.connections.into(),
            appends.into(),
            per_second(appends, measured),
            p50,
            p99,
            max,
            measured.totals.errors.into(),
            servers_cpu,
            bench_cpu,
            syncs,
        ]
    };
    out.table(header, measurements.iter().map(row).collect())?;
    processes("cpu_us_per_append", measurements, out)
}

/// The results of the other workloads, with a row for each operation. The costs are those of all operations together.
pub(super) fn calls(measurements: &[Measurement], out: &mut Output) -> Result<(), CliError> {
    let header = [
        "clients",
        "connections",
        "operation",
        "calls",
        "calls_per_second",
        "entries_per_second",
        "p50_us",
        "p99_us",
        "max_us",
        "errors",
        "server_cpu_us_per_call",
        "bench_cpu_us_per_call",
        "log_syncs_per_call",
    ];
    let rows = measurements.iter().flat_map(|measured| {
        let operations = &measured.totals.operations;
        // Without a successful call, one row reports the errors.
        let operations = operations.iter().map(Some).chain(operations.is_empty().then_some(None));
        operations.map(|operation| {
            let [p50, p99, max] = latencies(operation);
            let [servers_cpu, bench_cpu, syncs] = costs(measured);
            let calls = operation.map_or(0, |operation| operation.latencies_us.len());
            [
                measured.clients.into(),
                measured.connections.into(),
                operation.map(|operation| operation.name).into(),
                calls.into(),
                per_second(calls, measured),
                per_second(operation.map_or(0, |operation| operation.entries), measured),
                p50,
                p99,
                max,
                measured.totals.errors.into(),
                servers_cpu,
                bench_cpu,
                syncs,
            ]
        })
    });
    out.table(header, rows.collect())?;
    processes("cpu_us_per_call", measurements, out)
}

/// The CPU time of each process.
fn processes(unit: &str, measurements: &[Measurement], out: &mut Output) -> Result<(), CliError> {
    let rows = measurements.iter().flat_map(|measured| {
        let row = |(pid, cpu): &(u32, Option<Duration>)| [json!(measured.clients), json!(pid), cpu_us(*cpu, measured)];
        measured.servers_cpu.iter().map(row)
    });
    let rows: Vec<_> = rows.collect();
    if !rows.is_empty() {
        out.table(["clients", "pid", unit], rows)?;
    }
    Ok(())
}

/// Median, 99th percentile and maximum.
fn latencies(operation: Option<&Operation>) -> [Value; 3] {
    [0.5, 0.99, 1.0].map(|share| operation.and_then(|operation| operation.quantile_us(share)).into())
}

/// CPU time of the servers, CPU time of this process, and log syncs, each per call.
fn costs(measured: &Measurement) -> [Value; 3] {
    let servers = &measured.servers_cpu;
    let servers = if servers.is_empty() { None } else { servers.iter().map(|(_, cpu)| *cpu).sum() };
    let syncs = measured.log_syncs.and_then(|syncs| per_call(syncs as f64, measured));
    let syncs = syncs.map(|syncs| (syncs * 1000.0).round() / 1000.0);
    [cpu_us(servers, measured), cpu_us(measured.bench_cpu, measured), syncs.into()]
}

fn cpu_us(cpu: Option<Duration>, measured: &Measurement) -> Value {
    let us = cpu.and_then(|cpu| per_call(cpu.as_secs_f64() * 1e6, measured));
    us.map(|us| (us * 10.0).round() / 10.0).into()
}

/// `None` without a successful call.
fn per_call(total: f64, measured: &Measurement) -> Option<f64> {
    let calls = measured.totals.calls();
    (0 < calls).then(|| total / calls as f64)
}

fn per_second(count: u64, measured: &Measurement) -> Value {
    let rate = if count == 0 { 0.0 } else { count as f64 / measured.seconds };
    (rate.round() as u64).into()
}
