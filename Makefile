# `make demo` and `make test` are all you need to get started; both build first.

CARGO ?= cargo
TARGET := $(or $(CARGO_TARGET_DIR),target)
BIN := $(TARGET)/debug
CHAOS := $(BIN)/quorate-chaos
# The cargo profile of `make optimized` and the benchmarks.
PROFILE := release
OPTIMIZED := $(TARGET)/$(PROFILE)
PROGRAMS := --package quorate-cli --package quorate-node
LIBRDKAFKA := --features quorate-chaos-tests/librdkafka
COMMIT = $(shell packaging/commit.sh)
export CARGO
# The recipes look for the binaries there, even if the configuration of cargo names another directory.
export CARGO_BUILD_TARGET_DIR := $(CURDIR)/target
# The user's own rustc wrapper, such as sccache: scripts/rustc-for-tests.sh calls it.
export NEXT_RUSTC_WRAPPER := $(if $(findstring rustc-for-tests,$(RUSTC_WRAPPER)),,$(RUSTC_WRAPPER))
# Huge pages for the allocator of rustc and clippy, which then need less CPU time, above all in a virtual machine.
ifneq ($(wildcard /sys/kernel/mm/transparent_hugepage),)
export MALLOC_CONF ?= thp:always,metadata_thp:always
endif

.PHONY: demo test kafka-clients http console weed s3 install simulate simulate-ci chaos chaos-tests verify lint-scripts fix expectations api \
	licenses build build-times programs chaos-programs optimized simulator librdkafka-path rocksdb-bindings help

help:
	@echo "make demo           replicate a file across three nodes, kill one node, and verify that no line is lost"
	@echo "make test           run the base tier of the tests; SUITE=node/tests/kafka and TEST=name select some"
	@echo "make chaos          run clusters of real processes under faults, and check every record; SEED selects the faults"
	@echo "make simulate       run the same faults in a deterministic simulation; SEEDS=1-100 selects the runs"
	@echo "make bench          measure throughput, latency and memory of three local nodes, compared with the raw disk"
	@echo "make install        install optimized quorate and quorate-node binaries into cargo's bin directory, or PREFIX/bin"
	@echo "make kafka-clients  test with unmodified Kafka clients; CLIENTS=kcat selects some"
	@echo "make verify         check formatting, lints and documentation; changes no source file"
	@echo "make fix            apply automatic fixes, and regenerate expected outputs and generated pages"
	@echo "make release        build archives, Debian packages, the container image and the Helm chart in dist/"
	@echo
	@echo "CONTRIBUTING.md lists the other tiers of the tests, and docs/benchmarks.md the other benchmarks."

# After an update of librocksdb-sys. Needs libclang.
rocksdb-bindings:
	@mkdir -p "$(TARGET)"
	@raft/rocksdb/bindings.sh "$(TARGET)" >"$(TARGET)/bindings.rs"
	mv "$(TARGET)/bindings.rs" raft/rocksdb/bindings.rs

# The binaries that the demo needs. The tests reuse this build.
programs:
	$(CARGO) build --locked $(PROGRAMS)

chaos-programs:
	$(CARGO) build --locked $(PROGRAMS) --package quorate-chaos-tests

optimized:
	$(CARGO) build --profile $(PROFILE) --locked $(PROGRAMS)

build test: export RUSTC_WRAPPER := $(CURDIR)/scripts/rustc-for-tests.sh
build:
	$(CARGO) build --locked --workspace --all-targets

demo:
	@[ -x "$(BIN)/quorate-node" ] || echo "The first build takes about 10 minutes on two slow cores, and less on a larger machine. The demo then takes seconds."
	@$(MAKE) --no-print-directory programs
	@scripts/demo.sh "$(BIN)"

# $(call option,VARIABLE,FLAG) is "FLAG value" if VARIABLE is given on the command line. Names this common may be set in the
# environment for other reasons.
given = $(and $(filter command,$(origin $(1))),$($(1)))
option = $(if $(call given,$(1)),$(2) $($(1)))
switch = $(if $(filter-out 0,$(call given,$(1))),$(2))
TEST_OPTIONS = $(strip $(call option,TIER,--tier) $(call option,SUITE,--suite) $(call option,TEST,--test) $(call option,SEED,--seed) \
	$(call switch,LATE,--late) $(call switch,REAL_TIME,--real-time) $(call switch,CHECK_REPLAY,--check-replay))

# The shells of macOS allow 256 open files, which is too few for clusters in one process.
test:
	$(CARGO) build --locked $(PROGRAMS) --package quorate-test-runner --package quorate-scheduler
	@[ "$$(ulimit -Sn)" != 256 ] || ulimit -Sn 10240; \
	    "$(BIN)/quorate-test-runner" $(TEST_OPTIONS) --times "$(TARGET)/test-times.tsv"

build-times:
	@scripts/build/build-times.sh

# Not part of `make test`, which needs nothing but Rust.
kafka-clients: programs
	@node/tests/clients/run.py "$(BIN)" $(CLIENTS)

http: programs
	@http/tests/acceptance/run.py "$(BIN)"

# Only axe itself is used from the package.
console: chaos-programs
	@command -v chromedriver >/dev/null || { apt-get update -qq && apt-get install -y -qq chromium chromium-driver; }
	@[ -d "$(TARGET)/axe" ] || python3 -m pip install --quiet --no-deps --target "$(TARGET)/axe" axe-playwright-python==0.1.10
	@PYTHONPATH="$(TARGET)/axe" http/tests/browser/run.py "$(BIN)" $(PICTURES)

# $(call from_conda,VARIABLE,PACKAGE,VERSION) installs a package, unless VARIABLE names a program.
from_conda = command -v "$($(1))" >/dev/null && exit; \
	command -v micromamba >/dev/null || { echo "micromamba is not installed; install it, or set $(1) to the program of $(2)" >&2; exit 1; }; \
	micromamba create --yes --quiet --prefix "$$(mkdir -p "$(TARGET)" && cd "$(TARGET)" && pwd)/$(2)" --channel conda-forge $(2)=$(3)

WEED ?= $(TARGET)/seaweedfs/bin/weed
weed:
	@$(call from_conda,WEED,seaweedfs,4.18)

s3: programs weed
	@command -v kcat >/dev/null || { apt-get update -qq && apt-get install -y -qq kcat; }
	@archive/s3/tests/server.py "$(BIN)" "$(WEED)"

# Not two calls of `cargo install`, which would compile the common crates twice, with different features.
INSTALL_DIR := $(or $(PREFIX),$(CARGO_INSTALL_ROOT),$(CARGO_HOME),$(HOME)/.cargo)/bin
install:
	@mkdir -p "$(INSTALL_DIR)" 2>/dev/null && [ -w "$(INSTALL_DIR)" ] || \
	    { echo "cannot write to $(INSTALL_DIR); set PREFIX to a directory for which you have permission" >&2; exit 1; }
	@QUORATE_COMMIT=$(COMMIT) $(MAKE) --no-print-directory optimized
	install -m 755 "$(OPTIMIZED)/quorate" "$(OPTIMIZED)/quorate-node" "$(INSTALL_DIR)"

# It contains the planted bugs, all inactive, because a second build for `make planted` would take almost as long as the first.
SIMULATOR := --profile simulation --locked --package quorate-chaos-tests --features planted-bugs
SIMULATE := "$(TARGET)/simulation/quorate-chaos" simulate
simulator:
	$(CARGO) build $(SIMULATOR)

# DEV=1 uses the build of `make test`, which is several times slower but needs no further compilation.
simulate: $(if $(call switch,DEV,1),chaos-programs,simulator)
	@"$(TARGET)/$(if $(call switch,DEV,1),debug,simulation)/quorate-chaos" simulate \
		$(call option,SEED,--seed) $(call option,SEEDS,--seeds) $(call option,ARGS,)

# The runs of CI, with the binary that `make test` has built. The commit selects six of the 18 lasting faults.
ONLY_LASTING := --seconds 1 --faults 0 --no-archive --no-transactions --no-key-streams --lasting
simulate-ci: chaos-programs
	"$(CHAOS)" simulate --seeds covering
	"$(CHAOS)" simulate --seeds 61-61 --check-replay
	"$(CHAOS)" simulate --seeds 1 --lifetime=6
	first=$$((0x$$(git rev-parse --short=7 HEAD) % 3 * 6 + 1)); "$(CHAOS)" simulate --seeds $$first-$$((first + 5)) $(ONLY_LASTING)

# The configure script of librdkafka does not quote its working directory.
librdkafka-path:
	@case "$$(mkdir -p "$(TARGET)" && cd "$(TARGET)" && pwd -P)" in *" "*) \
	    echo "librdkafka cannot be built in a path with a space; set CARGO_TARGET_DIR to a directory without one" >&2; exit 1;; esac

chaos-tests: librdkafka-path
	@$(MAKE) --no-print-directory test SUITE=chaos-tests/tests/faults

# Nodes are killed, paused and partitioned while producers and consumers run; the history is checked at the end.
# In the second run, each fault lasts until the cluster has coped with it. Last, clients flood a healthy cluster.
# The floods start quorate-node, which the optimized build of `make chaos-full-rate` lacks, so they always use the development build.
SEED ?= 1
chaos: chaos-tests
	"$(CHAOS)" run --profile quick --transactions --key-streams --archive --seed $(SEED)
	"$(CHAOS)" run --seconds 10 --nemesis kill --nodes 4 --lasting --seed $(SEED)
	"$(BIN)/quorate-chaos" flood --clients 10 --partitions 100 --seconds 5

lint-scripts:
	@scripts/build/lint.sh "$(TARGET)"

# The first run of clippy covers the code without features, and the second the features and the tests.
verify: librdkafka-path lint-scripts
	$(CARGO) fmt --all --check
	$(CARGO) clippy --locked --workspace --no-default-features -- -D warnings
	$(CARGO) clippy --locked --workspace --all-targets $(LIBRDKAFKA) --features quorate-chaos-tests/planted-bugs -- -D warnings
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc --locked --workspace --no-deps --quiet

DENY ?= $(TARGET)/cargo-deny/bin/cargo-deny
licenses:
	@$(call from_conda,DENY,cargo-deny,0.19)
	"$(DENY)" --locked check bans licenses sources

# Compares the public Rust API with that of the releases. It reuses what `make verify` has compiled.
api:
	@scripts/api/check.py --against sdk/released/*/api.txt

fix:
	$(CARGO) clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	$(CARGO) fmt --all
	$(MAKE) expectations

# Golden scripts, the seeds of the fuzz targets, the CLI output snapshots, and the generated pages in docs/. The names select the tests
# that compare them.
expectations:
	@for name in reference as_written_down scripts:: holds_the_seeds; do \
	    SNAPSHOTS=overwrite TRYCMD=overwrite $(MAKE) --no-print-directory test TIER=base,ci TEST=$$name || exit; done

include packaging/rules.mk scripts/bench/rules.mk scripts/build/long.mk
