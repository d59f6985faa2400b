//! Whatever a start ends with, the operator is told what to do.

use std::io;

use millstream_node::replica::{self, RestoreError};
use millstream_node::server::StartError;
use millstream_node::storage::{DataDirError, StoreError, WalError};
use millstream_node::transport::TlsError;

fn io() -> io::Error {
    io::Error::other("the operating system says so")
}

/// One of each. Who adds a variant adds it here: the matches below name all there are.
fn wal_errors() -> Vec<WalError> {
    let (path, offset) = ("wal/1".into(), 512);
    let all = vec![
        WalError::Io { path: "wal".into(), source: io() },
        WalError::Corrupt { path: "wal/1".into(), offset, what: "a batch does not match its checksum" },
        WalError::Missing { path: "wal".into() },
        WalError::Inconsistent { path: "wal/1".into(), offset, what: "entry 5 does not follow".into() },
        WalError::Undecodable { path, offset, source: io() },
    ];
    for error in &all {
        match error {
            WalError::Io { .. }
            | WalError::Corrupt { .. }
            | WalError::Missing { .. }
            | WalError::Inconsistent { .. }
            | WalError::Undecodable { .. } => {}
        }
    }
    all
}

fn data_dir_errors() -> Vec<DataDirError> {
    let path = || "data".into();
    let (found, wanted) = ("a".to_owned(), "b".to_owned());
    let all = vec![
        DataDirError::InUse { path: path() },
        DataDirError::OtherNode { path: path(), found: 1, wanted: 2 },
        DataDirError::OtherCluster { path: path(), found, wanted },
        DataDirError::Foreign { path: path() },
        DataDirError::NotOne { path: path() },
        DataDirError::Damaged { path: path(), reason: "a checksum".into() },
        DataDirError::Io { path: path(), source: io() },
    ];
    for error in &all {
        match error {
            DataDirError::InUse { .. }
            | DataDirError::OtherNode { .. }
            | DataDirError::OtherCluster { .. }
            | DataDirError::Foreign { .. }
            | DataDirError::NotOne { .. }
            | DataDirError::Damaged { .. }
            | DataDirError::Io { .. } => {}
        }
    }
    all
}

fn store_errors() -> Vec<StoreError> {
    let all = vec![
        StoreError::Io(io()),
        StoreError::OtherEngine { found: "sled".into(), wanted: "redb" },
        StoreError::Corrupt { what: "a row".into() },
    ];
    for error in &all {
        match error {
            StoreError::Io(_) | StoreError::OtherEngine { .. } | StoreError::Corrupt { .. } => {}
        }
    }
    all
}

fn replica_errors() -> Vec<replica::StartError> {
    use replica::StartError;
    let (reason, problem, path) = ("a row".into(), "nobody answers".into(), "state".into());
    let mut all = vec![
        StartError::Log(io()),
        StartError::LogEndsEarly { applied: 9, last: 5 },
        StartError::Spool(io()),
        StartError::Undecodable("row 5".into()),
        StartError::Inconsistent("a stream without a head".into()),
        StartError::Rebuild { reason, first_index: 5, problem, path },
        StartError::Raft("it has stopped".into()),
    ];
    all.extend(store_errors().into_iter().map(StartError::Store));
    for error in &all {
        match error {
            StartError::Store(_)
            | StartError::Log(_)
            | StartError::LogEndsEarly { .. }
            | StartError::Spool(_)
            | StartError::Undecodable(_)
            | StartError::Inconsistent(_)
            | StartError::Rebuild { .. }
            | StartError::Raft(_)
            // Each has a text of its own.
            | StartError::Config(_) => {}
        }
    }
    all
}

fn start_errors() -> Vec<StartError> {
    let mut all = vec![
        StartError::Listen { address: "n1:7420".into(), error: io() },
        StartError::Services("no descriptor".into()),
        StartError::Unprotected("clients at 0.0.0.0:7420: set --admin-file".into()),
        StartError::Tls(TlsError::File { path: "node.pem".into(), error: "no certificate".into() }),
    ];
    all.extend(wal_errors().into_iter().map(StartError::Wal));
    all.extend(data_dir_errors().into_iter().map(StartError::DataDir));
    all.extend(replica_errors().into_iter().map(StartError::Replica));
    for error in &all {
        match error {
            StartError::Promotion(_) | StartError::Restore(_) => {}
            StartError::DataDir(_)
            | StartError::Wal(_)
            | StartError::Replica(_)
            | StartError::Tls(_)
            | StartError::Unprotected(_)
            | StartError::Listen { .. }
            | StartError::Services(_) => {}
        }
    }
    all
}

fn restore_errors() -> Vec<RestoreError> {
    let mut all = vec![
        RestoreError::Backup { path: "backup".into(), problem: "it is damaged".into() },
        RestoreError::NotEmpty { path: "data".into() },
        RestoreError::LacksSegments { segments: 3, problem: "no archive is named".into() },
        RestoreError::NoRoomForSegments { needed: 2, free: 1 },
        RestoreError::Io { path: "data".into(), source: io() },
    ];
    all.extend(wal_errors().into_iter().map(RestoreError::Wal));
    all.extend(data_dir_errors().into_iter().map(RestoreError::DataDir));
    all.extend(store_errors().into_iter().map(RestoreError::Store));
    for error in &all {
        match error {
            RestoreError::Archive(_) => {}
            RestoreError::Backup { .. }
            | RestoreError::NotEmpty { .. }
            | RestoreError::LacksSegments { .. }
            | RestoreError::NoRoomForSegments { .. }
            | RestoreError::DataDir(_)
            | RestoreError::Wal(_)
            | RestoreError::Store(_)
            | RestoreError::Io { .. } => {}
        }
    }
    all
}

#[test]
fn every_start_error_names_a_remedy() {
    const REMEDIES: [&str; 13] = [
        "name the archive",
        "pass --archive",
        "or set --insecure",
        "start the node again",
        "start the version that wrote it",
        "start with",
        "new node id",
        "give the node an empty directory",
        "choose another address",
        "please report it",
        "take another backup",
        "restore again",
        "check",
    ];
    let ours = start_errors().iter().map(ToString::to_string).collect::<Vec<_>>();
    let all = ours.into_iter().chain(restore_errors().iter().map(ToString::to_string)).collect::<Vec<_>>();
    for message in &all {
        let tells = REMEDIES.iter().any(|remedy| message.contains(remedy))
            || message.contains("stop that one")
            || message.contains("name the directory");
        assert!(tells, "{message}");
        assert!(!message.ends_with('.') && !message.contains('\n') && !message.contains("  "), "{message}");
    }
    assert!(30 < all.len());
}
