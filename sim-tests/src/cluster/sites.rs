//! Nodes on spare machines that are no members of the simulated cluster: copies of its nodes, a standby, or a restored cluster.
//!
//! The clients of the workload do not reach them, and the witness does not see them. The driver sees the [`ArchiveView`] of each node.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::RemoteHandle;
use millstream_client::ClientOptions;
use millstream_node::archive::{Archive, Until};
use millstream_node::archiver::restore_archive;
use millstream_node::config::{ArchiveOptions, Config};
use millstream_node::replica::Restore;
use millstream_node::world::{Fs, Random, World};
use millstream_timeline::FaultKind;

use super::archive_view::ArchiveView;
use super::{CLIENTS, Cluster, Failure, Life, connector, failure, host};
use crate::checks::Check;
use crate::entropy::{Rng, SimRandom};

const PREPARED: Check = Check::MachineIsPrepared;
/// The port for clients, which those of the workload do not know.
const PORT: u16 = 7520;

impl Cluster {
    /// The last view of a node that has an archive.
    pub fn archive_view(&self, node: &str) -> ArchiveView {
        self.node(node).view.lock().clone()
    }

    /// Changes the flags for the next start of a node.
    pub fn configure_archive(&self, node: &str, change: impl FnOnce(&mut ArchiveOptions)) {
        change(&mut self.node(node).config.lock().archive);
    }

    /// Lets a node of a site advertise the client address of another machine from its next start on.
    pub fn advertise_as(&self, node: &str, machine: &str) {
        self.node(node).config.lock().advertise = format!("{machine}:{PORT}");
    }

    /// Asks a running node to stop cleanly, as SIGTERM does. Its [view](ArchiveView::has_exited) shows the end.
    pub fn terminate(&mut self, node: &str) {
        self.record_event(FaultKind::Other, &[node], format!("ask {node} to stop"));
        self.node(node).terminate.notify_one();
    }

    /// Starts copies of the members on these machines, from snapshots of their disks and with the same flags.
    pub fn start_copies(&mut self, machines: &[&str]) -> Result<(), Failure> {
        let names: BTreeMap<_, _> = self.nodes().into_iter().zip(machines.iter().map(|it| it.to_string())).collect();
        for (original, machine) in &names {
            self.record_event(FaultKind::Other, &[machine], format!("start a copy of {original} on {machine}"));
            let config = self.node(original).config.lock().clone();
            let directory = self.prepare_outsider(machine, config);
            self.node(machine).net.resolve(names.clone());
            let fs = self.disk(machine).mount();
            let copy = |(path, content): (PathBuf, Vec<u8>)| {
                let path = directory.join(path.strip_prefix(host::data_dir()).map_err(io::Error::other)?);
                fs.create_dir_all(path.parent().unwrap_or(&directory))?;
                fs.write_atomically(&path, &content)
            };
            self.disk(original).durable_files().into_iter().try_for_each(copy).map_err(|it| failure(PREPARED, it))?;
        }
        self.set_lives(&names.into_values().map(|machine| (machine, Life::Runs)).collect())
    }

    pub fn start_standby(&mut self, machine: &str) -> Result<(), Failure> {
        self.record_event(FaultKind::Other, &[machine], format!("start a standby on {machine}"));
        let mut config = self.single_node(machine);
        config.archive.source = config.archive.store.take();
        self.prepare_outsider(machine, config);
        self.set_lives(&[(machine.to_owned(), Life::Runs)].into())
    }

    /// Restarts a node of a site with an empty directory, as a standby of this cluster.
    pub fn restart_empty(&mut self, machine: &str, source_cluster: String) -> Result<(), Failure> {
        self.record_event(FaultKind::Other, &[machine], format!("give {machine} an empty data directory"));
        self.set_lives(&[(machine.to_owned(), Life::Dead)].into())?;
        let mut config = self.node(machine).config.lock().clone();
        config.archive.source_cluster = Some(source_cluster);
        self.prepare_outsider(machine, config);
        self.set_lives(&[(machine.to_owned(), Life::Runs)].into())
    }

    /// Restores the end of the cluster's archive on this machine, and starts the new cluster.
    pub fn start_restored(&mut self, machine: &str) -> Result<(), Failure> {
        self.record_event(FaultKind::Other, &[machine], format!("restore the archive on {machine}"));
        let config = self.single_node(machine);
        let restore = Restore {
            data_dir: self.prepare_outsider(machine, config.clone()),
            node_id: config.node_id,
            peer_advertise: config.peer_advertise,
            engine: config.engine,
            segment_bytes: config.log.segment_bytes,
            with_users: true,
            is_held: false,
        };
        let archive = Archive::new(self.objects.content.clone(), &self.archive_view(&self.nodes()[0]).cluster_id);
        let (world, runtime) = host::separate_machine(self.time.clone()).map_err(|error| failure(PREPARED, error))?;
        let world = World { fs: Arc::new(self.disk(machine).mount()), ..world };
        let restored = runtime.block_on(restore_archive(&world, archive, Until::End, &restore, Arc::new(drop)));
        restored.map_err(|error| failure(PREPARED, error))?;
        self.set_lives(&[(machine.to_owned(), Life::Runs)].into())
    }

    /// Starts empty nodes that have each other as initial members, and the simulated store as their archive.
    pub fn start_site(&mut self, machines: &[&str], change: impl Fn(&mut ArchiveOptions)) -> Result<(), Failure> {
        let members: BTreeMap<_, _> = machines.iter().map(|it| (self.id(it), self.peer_address(it))).collect();
        for machine in machines {
            let mut config = self.node(machine).config.lock().clone();
            (config.initial_members, config.advertise) = (members.clone(), format!("{machine}:{PORT}"));
            config.archive = ArchiveOptions { store: Some(self.objects.clone()), ..ArchiveOptions::default() };
            change(&mut config.archive);
            self.prepare_outsider(machine, config);
        }
        self.set_lives(&machines.iter().map(|machine| (machine.to_string(), Life::Runs)).collect())
    }

    /// The options of a client of such a site.
    pub fn site_client(&mut self, machines: &[&str]) -> ClientOptions {
        let random = SimRandom::new(Rng::stream(self.rng.next_u64(), "site client"));
        ClientOptions {
            connector: connector(self.nodes[0].net.at(CLIENTS)),
            random: Arc::new(move || random.next_u64()),
            ..ClientOptions::new(machines.iter().map(|machine| format!("{machine}:{PORT}")))
        }
    }

    /// Runs a task on the host of the clients, until the handle is dropped.
    pub fn spawn_client<T: 'static>(&self, task: impl Future<Output = T> + 'static) -> RemoteHandle<T> {
        let (task, handle) = task.remote_handle();
        // If that host has ended, the next step reports why.
        let _ = self.client_tasks.unbounded_send(task.boxed_local());
        handle
    }

    /// Returns true, once, if a node has stopped to change its role.
    pub fn take_restart(&self, node: &str) -> bool {
        std::mem::take(&mut self.node(node).view.lock().wants_restart)
    }

    fn single_node(&self, machine: &str) -> Config {
        let config = self.node(machine).config.lock().clone();
        Config { initial_members: [(config.node_id, config.peer_advertise.clone())].into(), ..config }
    }

    /// Gives a machine this configuration, but a new data directory, which it returns, and a port that clients do not know.
    fn prepare_outsider(&self, machine: &str, mut config: Config) -> PathBuf {
        let directory = host::data_dir().with_file_name(format!("site-{}", self.elapsed().as_millis()));
        (config.data_dir, config.listen, config.resp.listen) = (directory.clone(), format!("0.0.0.0:{PORT}"), None);
        let node = self.node(machine);
        (*node.config.lock(), *node.view.lock()) = (config, ArchiveView::default());
        directory
    }
}
