# shellcheck shell=bash disable=SC2154
# The suites of the gate, in the order in which they start. Sourced by .ci/run, which sets `seed`.
#
#   suite NAME TIER [--needs=SUITE]... [--background] COMMAND...
#   paths NAME PATH...
#
# The tier says when a suite runs without being named:
#   default    in every run
#   rotation   with --release, and when a file in its paths has changed. The seed chooses one of the others in addition
#   release    with --release
#   build      when another suite needs it
#
# --needs names an earlier suite that must pass first. --background runs the suite with the lowest priority beside the following
# ones. That is for work that does not depend on real time, such as a build or a simulation.
#
# A path is a file or a folder, and a quoted * in it matches any characters. The paths of a suite are its own files and the code that
# it tests better than the default suites do, not all code that it runs. A typical change should add one to three suites.

export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/millstream/target}
export CARGO_TERM_COLOR=${CARGO_TERM_COLOR:-never}
# Tests with real nodes mostly wait, so twice as many as usual run at once.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$((2 * $(nproc)))}
# Scripts use the programs of the builds that their suites need.
export MILLSTREAM_NO_BUILD=1
unset CLUSTER_PROFILE

built=$CARGO_TARGET_DIR/release
jobs=$(nproc)
turns=(first last)

suite format default cargo fmt --all --check
suite lint default .ci/lint
suite site default .ci/site
suite dependencies default .ci/dependencies
suite advisories default .ci/dependencies advisories

# The README's commands: `demo` is the first one, and `test-build` and `tests` together are the second one.
suite demo default env -u MILLSTREAM_NO_BUILD deploy/local/run.sh --demo
suite test-build default cargo test --workspace --no-run
# One optimised build serves the simulation and all suites with real nodes, which therefore run with assertions. It uses the CPU time
# in which the tests wait.
suite programs build --background cargo build-sim --bin millstream-node --bin millstream \
  --example order_pipeline --example order_scenario --example instructions
suite tests default --needs=test-build cargo test --workspace --no-fail-fast
# The randomised tests with more repetitions than the README's command has.
repetitions=(env MILLSTREAM_MODEL_COMMANDS=500000 MILLSTREAM_LAW_CASES=192 MILLSTREAM_POWER_LOSSES=3 MILLSTREAM_OFFLOAD_RUNS=200)
suite repetitions rotation --needs=test-build "${repetitions[@]}" cargo test --workspace --test integration -- model:: laws:: crash_points::
paths repetitions node/streams/{model,tests/{model,laws.rs}} node/storage/src/wal sim-tests/tests/crash_points

# After the README's commands, so that their times are those of a first build, and clippy reuses their macros and C libraries.
suite clippy default cargo clippy --workspace --all-targets -- -D warnings
suite compatibility default --needs=test-build .ci/compatibility
suite reference default --needs=test-build .ci/reference --check
suite checks default --needs=test-build python3 -B -m unittest discover --start-directory .ci/checks
suite doc rotation env RUSTDOCFLAGS=-Dwarnings cargo doc --workspace --no-deps
paths doc {client,proto}/src '*/src/lib.rs'
suite client-crates rotation .ci/client-crates
paths client-crates .ci/client-crates Cargo.toml Cargo.lock {client,proto}/Cargo.toml

# The simulations use the CPU time in which the suites with real nodes wait. A sweep needs 20 seeds for its check of coverage.
simulation=(--needs=programs --background "$built/sim")
suite determinism default "${simulation[@]}" check --seeds "$seed"
suite sled default "${simulation[@]}" check --engine sled --seeds "$seed"
suite regressions default "${simulation[@]}" regressions --jobs "$jobs"
suite scenarios default "${simulation[@]}" scenarios --sample 12 --sample-seed "$seed" --jobs "$jobs"
suite sweep default "${simulation[@]}" sweep --seeds "$seed..$((seed + 19))" --jobs "$jobs"
suite mutants default "${simulation[@]}" mutants --sample 4 --sample-seed "$seed" --jobs "$jobs"

suite optimised-demo default --needs=programs deploy/local/run.sh --release --demo
suite manual default --needs=programs .ci/manual
suite redis-clients default --needs=programs sim-tests/interop/redis/run.sh --quick
suite redis-compare default --needs=programs sim-tests/interop/redis/differential/run.sh --seconds 20 --seed 1
suite archive default --needs=programs sim-tests/interop/archive/run.sh -k ArchiveTest -k store_is_down -k its_filter
suite undo-drills rotation --needs=programs sim-tests/interop/archive/run.sh -k test_drill_undo
paths undo-drills sim-tests/interop/archive/{application,test_drill_undo}.py node/streams/src/{undo,commands/merge.rs} node/service/src/archive
suite site-drills rotation --needs=programs sim-tests/interop/archive/run.sh -k test_drill_sites -k LocationsTest -k LostBucketDrill
paths site-drills sim-tests/interop/archive/test_{drill_sites,drill_lost_bucket,locations}.py node/replica/src/archive/{sites,standby.rs,segments}
suite redis-secure rotation --needs=programs sim-tests/interop/redis/run.sh --quick --secure
paths redis-secure sim-tests/interop/{secure.sh,redis/run.sh} node/{access,transport}/src node/resp/src/local/{acl,hello}.rs
paths redis-secure node/streams/src/redis/permissions.rs
suite frameworks rotation --needs=programs sim-tests/interop/frameworks/run.sh --quick
paths frameworks sim-tests/interop/{frameworks,redis/install.sh} node/{scripts,watch}/src node/service/src/scripts
paths frameworks node/resp/src/connection node/streams/src/redis/{pubsub,scripts}.rs
suite fakeredis rotation --needs=programs sim-tests/interop/redis/published/run.sh fakeredis
paths fakeredis sim-tests/interop/redis/published node/streams/src/{commands/values,redis,value}
suite failover rotation --needs=programs sim-tests/interop/failover/run.sh --quick
paths failover sim-tests/interop/{failover,common} deploy/haproxy node/replica/src/leader node/service/src/routing
paths failover node/resp/src/{errors,sentinel_port,local/{cluster,info,role,sentinel},server/{outage,topology}}.rs
suite migrate rotation --needs=programs sim-tests/interop/migrate/run.sh --quick
paths migrate client/{migrate,cli/src/verbs/migrate} sim-tests/interop/{migrate,common} 'node/streams/src/*/import.rs'
suite console rotation --needs=programs sim-tests/interop/console/run.sh
paths console sim-tests/interop/console node/console/src
suite grpc-clients rotation --needs=programs sim-tests/interop/python/run.sh --secure
paths grpc-clients sim-tests/interop/{python,node,secure.sh} proto/millstream/{v1,admin} node/transport/src
paths grpc-clients node/api/src/{codec,credentials,errors,router}.rs
suite python-client rotation --needs=programs client/python/test.sh
paths python-client client/python client/examples/orders-fastapi proto/millstream/{v1,admin} node/api/src
suite node-client rotation --needs=programs client/node/test.sh
paths node-client client/node client/examples/orders-express proto/millstream/v1 node/api/src
suite languages rotation --needs=programs sim-tests/interop/languages/run.sh
paths languages sim-tests/interop/{languages,common} client/examples/{consume-{go,java,node},order_scenario.rs}
paths languages docs/grpc.md proto/{millstream/v1,service_config.json} client/{src,node/src,python/src}
suite lab rotation --needs=programs sim-tests/interop/lab/run.sh
paths lab client/{lab,cli/src/verbs/dev,interop/lab} client/lab/timeline
suite prometheus rotation --needs=programs deploy/prometheus/test.sh
paths prometheus docs/operations/alerts.md deploy/prometheus node/metrics/src node/src/http
suite systemd rotation --needs=programs deploy/tests/systemd.sh
paths systemd deploy/systemd deploy/package/{deb.sh,node.toml,postinst,prerm} deploy/tests/{systemd,machines,common,sandbox,install}.sh
paths systemd deploy/tests/application.py node/src/{data_dir,systemd}.rs
suite containers rotation --needs=programs deploy/tests/compose.sh
paths containers 'deploy/compose*' deploy/{Containerfile,image.sh} 'deploy/tests/compose*' deploy/tests/image.sh
suite kubernetes rotation --needs=programs deploy/helm/test.sh
paths kubernetes deploy/{helm,Containerfile} docs/{kubernetes.md,operations/kubernetes-backup.md} node/replica/src/membership

suite no-mutants default --needs=test-build --needs=programs .ci/no-mutants "$built/sim"
suite bounds default --needs=programs "$built/bounds" --entries 200000
suite instructions rotation --needs=programs "$built/examples/instructions"
paths instructions node/examples/instructions node/streams/src/{encoding,stream,commands/common} node/storage/src/wal
paths instructions node/streams/src/commands/{ack.rs,append.rs,nack.rs,'read_group*'} node/resp/src/protocol
suite growth rotation --needs=programs "$built/examples/instructions" --growth
paths growth 'node/examples/instructions/growth.*' node/streams/src/{commands,keyspace,queries,stream,value}
# At this size the node catches up from the log, without a snapshot.
suite catch-up release --needs=programs "$built/bounds" --catch-up --entries 200000
suite small-streams rotation --needs=programs "$built/bounds" --small-streams 100000
paths small-streams sim-tests/process/src/bin/bounds/{small_streams,memory}.rs node/replica/src/checkpoint node/streams/src/keyspace
suite backlogs release --needs=programs sim-tests/interop/frameworks/run.sh --backlogs --size 200000
suite small-disks release --needs=programs sim-tests/interop/archive/run.sh -k small_disks
suite dist-build build env -u MILLSTREAM_NO_BUILD bash -c 'source deploy/local/cluster.sh && CLUSTER_PROFILE=dist && cluster_build'
suite dist-no-mutants release --needs=programs --needs=dist-build .ci/no-mutants "$built/sim" dist
suite pgo-build build env -u MILLSTREAM_NO_BUILD deploy/bench/pgo.sh
pgo_node=$CARGO_TARGET_DIR/pgo/millstream-node
suite packages release --needs=dist-build --needs=pgo-build env "MILLSTREAM_NODE=$pgo_node" deploy/package-test.sh
suite pgo-hosts release --needs=programs --needs=pgo-build .ci/hosts --minutes 2 --node "$pgo_node"
suite kubernetes-all release --needs=programs deploy/helm/test.sh --all
suite hosts release --needs=programs .ci/hosts --minutes 5
suite hosts-threads release --needs=programs env MILLSTREAM_THREADS=3 .ci/hosts --minutes 5
suite tests-threads release --needs=test-build env MILLSTREAM_THREADS=3 cargo test --workspace --test integration
suite power release --needs=programs .ci/hosts power --cuts 20
suite both-upgrades release --needs=programs .ci/hosts --upgrade --minutes 2
suite old-node default .ci/old-node
# The other suites run nodes with the default number of threads, which is one on a machine with two cores.
suite upgrade default --needs=programs env MILLSTREAM_THREADS=3 .ci/hosts --upgrade --minutes 1 --upgrade-leader "${turns[seed / 100 % 2]}"

suite all-scenarios release --needs=programs "$built/sim" scenarios --jobs "$jobs"
suite all-mutants release --needs=programs "$built/sim" mutants --jobs "$jobs"
suite full-sweep release --needs=programs "$built/sim" sweep --seeds "$seed..$((seed + 499))" --jobs "$jobs"
suite sled-sweep release --needs=programs "$built/sim" sweep --engine sled --seeds "$seed..$((seed + 49))" --jobs "$jobs"
suite lab-planted-bugs release --needs=programs sim-tests/interop/lab/run.sh --planted-bugs
suite full-determinism release --needs=programs "$built/sim" check --seeds 1..10
suite long-model release --needs=test-build env MILLSTREAM_MODEL_COMMANDS=5000000 cargo test --workspace --test integration model::
suite long-queues release --needs=test-build env MILLSTREAM_BACKLOG=1000000 MILLSTREAM_PAIR_ROUNDS=5 \
  cargo test --workspace --test integration queues::

# The whole form of suites that run only in part above.
suite all-redis-clients release --needs=programs sim-tests/interop/redis/run.sh
suite all-redis-secure release --needs=programs sim-tests/interop/redis/run.sh --secure
suite long-compare release --needs=programs sim-tests/interop/redis/differential/run.sh --seconds 600 --seed "$seed"
suite compare-self-test release --needs=programs sim-tests/interop/redis/differential/run.sh --self-test
suite redis-rs release --needs=programs sim-tests/interop/redis/published/run.sh redis-rs
suite all-frameworks release --needs=programs sim-tests/interop/frameworks/run.sh
suite all-failover release --needs=programs sim-tests/interop/failover/run.sh
suite all-failover-secure release --needs=programs sim-tests/interop/failover/run.sh --secure
suite all-migrations release --needs=programs sim-tests/interop/migrate/run.sh
suite python-oldest release --needs=programs client/python/test.sh --oldest
suite upgrade-from-0.2 release --needs=programs .ci/hosts --upgrade=b2219df --minutes 2
suite upgrade-from-0.3 release --needs=programs .ci/hosts --upgrade=e84e9cd --minutes 2
suite upgrade-from-0.4 release --needs=programs .ci/hosts --upgrade=a1b26087 --minutes 2

# The bounds at full size, with the node of the packages. They are last, so that no background suite disturbs them.
bounds=(--needs=programs --needs=dist-build "$built/bounds" --node "$CARGO_TARGET_DIR/dist/millstream-node")
scaling=("${bounds[@]}" --entries 20000000 --pending 1000000 --engine redb --scaling)
suite bounds-sled release "${bounds[@]}" --entries 10000000
suite bounds-redb release "${bounds[@]}" --entries 10000000 --engine redb
suite bounds-full release "${bounds[@]}" --entries 50000000 --pending 1000000
suite bounds-catch-up release "${bounds[@]}" --catch-up --entries 10000000
suite bounds-new-node release "${bounds[@]}" --catch-up --new-node --entries 10000000
suite bounds-offload release "${bounds[@]}" --offload --entries 100000000
suite scaling-entries release "${scaling[@]}" entries
suite scaling-pending release "${scaling[@]}" pending
# Each of these two misses a bound; see "How to release" in CONTRIBUTING.md.
suite scaling-streams release "${scaling[@]}" streams
suite million-streams release "${bounds[@]}" --small-streams 1000000
suite largest-requests release --needs=dist-build deploy/bench/largest.py "$CARGO_TARGET_DIR/dist/millstream-node" --nodes 1
suite elections release --needs=dist-build env -u MILLSTREAM_NO_BUILD deploy/bench/elections.sh

# The last suite, because its build replaces that of `programs`.
suite release-demo release env -u MILLSTREAM_NO_BUILD deploy/local/run.sh --release --demo
