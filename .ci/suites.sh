# shellcheck shell=bash disable=SC2154
# The suites of the gate, in the order in which they start. Sourced by .ci/run, which sets `tier`, `seed` and `tree`.
#
#   suite NAME TIER [--needs=SUITE]... [--lane=LANE] COMMAND...
#
# The tier says when a suite runs without being named:
#   default    in every run. Its command must not depend on `seed`
#   full       with --full and --release
#   release    with --release
#   build      when another suite needs it
#
# --needs names an earlier suite that must pass first.
#
# Suites in different lanes run side by side, and those of one lane one after the other. That is for suites that mostly wait. Two suites
# that install the same tools or use the same fixed ports must be in one lane. A suite without a lane runs alone, but for the lane
# `background`. That one has the lowest priority, and is for work that does not depend on real time, such as a build or a simulation.

export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/millstream/target}
export CARGO_TERM_COLOR=${CARGO_TERM_COLOR:-never}
# Tests with real nodes mostly wait, so twice as many as usual run at once.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$((2 * $(nproc)))}
# Scripts use the programs of the builds that their suites need.
export MILLSTREAM_NO_BUILD=1
unset CLUSTER_PROFILE MILLSTREAM_NODE MILLSTREAM_CLI MILLSTREAM_PACKAGES MILLSTREAM_PROGRAMS

built=$CARGO_TARGET_DIR/release
jobs=$(nproc)

# One optimised build serves the simulation and all suites with real nodes, which therefore run with assertions. It is the longest
# step, so it starts first, and uses the CPU time that the suites before the simulations leave.
suite programs build --lane=background cargo build-sim --bin millstream-node --bin millstream \
  --example order_pipeline --example order_scenario

suite format default cargo fmt --all --check
suite lint default .ci/lint
suite site default .ci/site
suite dependencies default .ci/dependencies
# It needs the internet. Its result changes without a change of the files, so a pass counts for one day.
suite advisories release env "DAY=$(date +%F)" .ci/dependencies advisories

# The README's commands: `demo` is the first one, and `test-build` and `tests` together are the second one.
suite demo default env -u MILLSTREAM_NO_BUILD deploy/local/run.sh --demo
suite test-build default cargo test --workspace --no-run
suite tests default --needs=test-build cargo test --workspace --no-fail-fast
# The randomised tests with more repetitions than the README's command has.
repetitions=(env MILLSTREAM_MODEL_COMMANDS=500000 MILLSTREAM_LAW_CASES=192 MILLSTREAM_POWER_LOSSES=3 MILLSTREAM_OFFLOAD_RUNS=200)
suite repetitions full --needs=test-build "${repetitions[@]}" cargo test --workspace --test integration -- model:: laws:: crash_points::

# After the README's commands, so that clippy reuses their macros and C libraries.
suite clippy default cargo clippy --workspace --all-targets -- -D warnings
suite compatibility default --needs=test-build .ci/compatibility
suite reference default --needs=test-build .ci/reference --check
suite checks default --needs=test-build python3 -B -m unittest discover --start-directory .ci/checks
suite doc full env RUSTDOCFLAGS=-Dwarnings cargo doc --workspace --no-deps
suite client-crates full .ci/client-crates
suite fuzz-targets full node/fuzz/run.sh --check
suite macos-types full .ci/platforms macos

# The files of a release, and their programs in the layout of a profile. Some suites expect the examples beside the programs.
packaged=$CARGO_TARGET_DIR/packaged
suite packaged build .ci/package "$tree"
suite packaged-examples build --needs=programs --needs=packaged install -D -t "$packaged/examples" "$built"/examples/order_{pipeline,scenario}
packaged_nodes=(--needs=packaged-examples env CLUSTER_PROFILE=packaged "MILLSTREAM_PACKAGES=$CARGO_TARGET_DIR/packages")
# How a suite gets its nodes: a script from the environment, and `bounds` and `hosts` from an option.
nodes=(--needs=programs) node=()
if [[ $tier == release ]]; then nodes=("${packaged_nodes[@]}") node=(--node "$packaged/millstream-node"); fi

# The simulations use the CPU time in which the suites with real nodes wait. A sweep needs 20 seeds for its check of coverage.
simulation=(--needs=programs --lane=background "$built/sim")
suite regressions default "${simulation[@]}" regressions --jobs "$jobs"
suite determinism default "${simulation[@]}" check --seeds 1
suite sled default "${simulation[@]}" check --engine sled --seeds 1
suite sweep default "${simulation[@]}" sweep --seeds 1..20 --jobs "$jobs"
suite scenarios full "${simulation[@]}" scenarios --jobs "$jobs"
suite new-seeds full "${simulation[@]}" sweep --seeds "$seed..$((seed + 39))" --jobs "$jobs"
suite new-determinism full "${simulation[@]}" check --seeds "$seed"
suite new-sled full "${simulation[@]}" check --engine sled --seeds "$seed"
suite mutants full "${simulation[@]}" mutants --sample 10 --sample-seed "$seed" --jobs "$jobs"
suite old-node full --lane=background .ci/old-node
# Instructions are counted without assertions, as in the product.
suite instructions-build build --lane=background cargo build --release --workspace --example instructions
suite instructions full --needs=instructions-build --lane=background "$built/examples/instructions"
suite growth full --needs=instructions-build --lane=background "$built/examples/instructions" --growth

# Our own libraries and pages. A name with "short" is a part of the suite without that word.
own=(--lane=own "${nodes[@]}")
suite optimised-demo default --lane=own --needs=programs deploy/local/run.sh --release --demo
suite manual default "${own[@]}" .ci/manual
suite python-short default "${own[@]}" client/python/test.sh -k test_examples -k test_appends -k when_the_leader_is_killed
suite node-short default "${own[@]}" client/node/test.sh package producer worker
suite go default "${own[@]}" client/go/test.sh
suite python full "${own[@]}" client/python/test.sh
suite node full "${own[@]}" client/node/test.sh

interop=(--lane=interop "${nodes[@]}")
suite redis-clients-short default "${interop[@]}" node/interop/redis/run.sh --quick
suite redis-compare-short default "${interop[@]}" node/interop/redis/differential/run.sh --seconds 20 --seed 1
suite archive-short default "${interop[@]}" node/interop/archive/run.sh -k ArchiveTest -k store_is_down -k its_filter -k BugReportTest
suite lab-short default "${interop[@]}" node/interop/lab/run.sh -k test_scenario -k test_restart -k gets_the_addresses
suite console-short default "${interop[@]}" node/interop/console/run.sh --grep 'shared link|live tail|stays text'
suite http-short default "${interop[@]}" node/interop/http/run.sh --quick
suite prometheus full "${interop[@]}" deploy/prometheus/test.sh
suite redis-compare full "${interop[@]}" node/interop/redis/differential/run.sh --seconds 60 --seed "$seed"
suite redis-secure full "${interop[@]}" node/interop/redis/run.sh --quick --secure
suite undo-drills full "${interop[@]}" node/interop/archive/run.sh -k test_drill_undo
suite site-drills full "${interop[@]}" node/interop/archive/run.sh -k test_drill_sites -k LocationsTest -k LostBucketDrill
suite split-drill full "${interop[@]}" node/interop/archive/run.sh -k test_drill_split
suite lab full "${interop[@]}" node/interop/lab/run.sh
suite console full "${interop[@]}" node/interop/console/run.sh
suite http full "${interop[@]}" node/interop/http/run.sh
suite frameworks full "${interop[@]}" node/interop/frameworks/run.sh --quick
suite fakeredis full "${interop[@]}" node/interop/redis/published/run.sh fakeredis
suite migrate full "${interop[@]}" node/interop/migrate/run.sh --quick

suite no-mutants default --needs=test-build --needs=programs .ci/no-mutants "$built/sim"
# These measure pauses, or need much CPU time.
suite bounds default "${nodes[@]}" "$built/bounds" "${node[@]}" --entries 200000
suite stalls full "${nodes[@]}" node/interop/stalls/run.sh
suite small-streams full "${nodes[@]}" "$built/bounds" "${node[@]}" --small-streams 100000
# At this size the node catches up from the log, without a snapshot.
suite catch-up full "${nodes[@]}" "$built/bounds" "${node[@]}" --catch-up --entries 200000
suite full-disks full "${nodes[@]}" node/interop/disks/run.sh
# With redb, this disk fills up just when the log takes another segment, so more than a tenth must go (docs/reference/known-limitations.md).
suite small-full-disks full "${nodes[@]}" node/interop/disks/run.sh --size 700 --engine sled --test deletions
suite teams full "${nodes[@]}" node/interop/teams/run.sh
suite failover full "${nodes[@]}" node/interop/failover/run.sh --quick
suite languages full "${nodes[@]}" node/interop/languages/run.sh
suite services full "${nodes[@]}" node/interop/services/run.sh
suite systemd full "${nodes[@]}" deploy/tests/systemd.sh
suite containers full --needs=old-node "${nodes[@]}" deploy/tests/compose.sh
suite dev-container full "${nodes[@]}" deploy/tests/dev.sh
suite without-proc full --needs=programs .ci/platforms without-proc
suite kubernetes full --needs=old-node "${nodes[@]}" deploy/helm/test.sh
# The other suites run nodes with the default number of threads, which is one on a machine with two cores.
suite upgrade full --needs=old-node "${nodes[@]}" env MILLSTREAM_THREADS=3 .ci/hosts --upgrade --minutes 1 "${node[@]}"
suite go-back full --needs=old-node "${nodes[@]}" .ci/hosts --upgrade --go-back --minutes 2 "${node[@]}"

# Not in the background, where they could last until the measurements below.
simulation=(--needs=programs "$built/sim")
suite all-mutants release "${simulation[@]}" mutants --jobs "$jobs"
suite full-sweep release "${simulation[@]}" sweep --seeds "$((seed + 40))..$((seed + 539))" --jobs "$jobs"
suite sled-sweep release "${simulation[@]}" sweep --engine sled --seeds "$seed..$((seed + 49))" --jobs "$jobs"
suite full-determinism release "${simulation[@]}" check --seeds 1..10

suite packaged-no-mutants release --needs=programs --needs=packaged .ci/no-mutants "$built/sim" packaged
suite packages release "${packaged_nodes[@]}" deploy/package-test.sh
suite arm64 release .ci/platforms arm64
suite kubernetes-all release --needs=old-node "${nodes[@]}" deploy/helm/test.sh --all
suite hosts release "${nodes[@]}" .ci/hosts --minutes 5 "${node[@]}"
suite hosts-threads release "${nodes[@]}" env MILLSTREAM_THREADS=3 .ci/hosts --minutes 5 "${node[@]}"
suite hosts-assertions release --needs=programs env MILLSTREAM_THREADS=3 .ci/hosts --minutes 5
suite power release "${nodes[@]}" .ci/hosts power --cuts 20 "${node[@]}"
suite tests-threads release --needs=test-build env MILLSTREAM_THREADS=3 cargo test --workspace --test integration
suite long-model release --needs=test-build env MILLSTREAM_MODEL_COMMANDS=5000000 cargo test --workspace --test integration model::
suite earlier-logs release node/streams/tests/earlier_logs/record.sh "$seed" 200
suite fuzz release node/fuzz/run.sh 600
suite long-queues release --needs=test-build env MILLSTREAM_BACKLOG=1000000 MILLSTREAM_PAIR_ROUNDS=5 \
  cargo test --workspace --test integration queues::
suite lab-planted-bugs release --needs=programs node/interop/lab/run.sh --planted-bugs
suite lab-mistakes release "${nodes[@]}" node/interop/lab/run.sh --mistakes
suite backlogs release "${nodes[@]}" node/interop/frameworks/run.sh --backlogs --size 200000
suite large-trim release "${nodes[@]}" node/interop/disks/run.sh --size 8000 --test deletions
suite small-disks release "${nodes[@]}" node/interop/archive/run.sh -k small_disks
suite all-redis-clients release "${nodes[@]}" node/interop/redis/run.sh
suite all-redis-secure release "${nodes[@]}" node/interop/redis/run.sh --secure
suite long-compare release "${nodes[@]}" node/interop/redis/differential/run.sh --seconds 600 --seed "$seed"
suite compare-self-test release "${nodes[@]}" node/interop/redis/differential/run.sh --self-test
suite redis-rs release "${nodes[@]}" node/interop/redis/published/run.sh redis-rs
suite all-frameworks release "${nodes[@]}" node/interop/frameworks/run.sh
suite all-failover release "${nodes[@]}" node/interop/failover/run.sh
suite all-failover-secure release "${nodes[@]}" node/interop/failover/run.sh --secure
suite all-migrations release "${nodes[@]}" node/interop/migrate/run.sh
suite python-oldest release "${nodes[@]}" client/python/test.sh --oldest

# The bounds at full size. They are last, so that no simulation disturbs them.
bounds=(--needs=programs --needs=packaged "$built/bounds" --node "$packaged/millstream-node")
scaling=("${bounds[@]}" --entries 20000000 --pending 1000000 --engine redb --scaling)
suite bounds-sled release "${bounds[@]}" --entries 10000000
suite bounds-redb release "${bounds[@]}" --entries 10000000 --engine redb
suite bounds-full release "${bounds[@]}" --entries 50000000 --pending 1000000
suite bounds-catch-up release "${bounds[@]}" --catch-up --entries 10000000
suite bounds-new-node release "${bounds[@]}" --catch-up --new-node --entries 10000000
suite bounds-offload release "${bounds[@]}" --offload --entries 100000000
suite scaling-entries release "${scaling[@]}" entries
suite scaling-pending release "${scaling[@]}" pending
suite scaling-streams release "${scaling[@]}" streams
suite million-streams release "${bounds[@]}" --small-streams 1000000
suite largest-requests release --needs=packaged deploy/bench/largest.py "$packaged/millstream-node" --nodes 1
suite elections release "${packaged_nodes[@]}" deploy/bench/elections.sh
suite soak release --needs=old-node "${packaged_nodes[@]}" node/interop/soak/run.sh

# The last suite, because its build replaces that of `programs`.
suite release-demo release env -u MILLSTREAM_NO_BUILD deploy/local/run.sh --release --demo
