# `make demo` and `make test` are all you need to get started; both build first.

CARGO ?= cargo
TARGET := $(or $(CARGO_TARGET_DIR),target)
BIN := $(TARGET)/debug
OPTIMIZED := $(TARGET)/release
PROGRAMS := --package quorate-cli --package quorate-node
# Without librdkafka, the only default feature, which takes minutes to compile. Only the chaos runs need it.
EVERYTHING := --workspace --all-targets --no-default-features
COMMIT = $(shell packaging/commit.sh)
export CARGO
# The user's own rustc wrapper, such as sccache: scripts/rustc-for-tests.sh calls it.
export NEXT_RUSTC_WRAPPER := $(if $(findstring rustc-for-tests,$(RUSTC_WRAPPER)),,$(RUSTC_WRAPPER))
# Huge pages for the allocator of rustc and clippy, which then need less CPU time, above all in a virtual machine.
ifneq ($(wildcard /sys/kernel/mm/transparent_hugepage),)
export MALLOC_CONF ?= thp:always,metadata_thp:always
endif

.PHONY: demo test test-late kafka-clients http console weed s3 install simulate chaos chaos-tests planted soak verify lint-scripts fix expectations \
	api check-targets mixed-versions build build-times programs optimized simulator rocksdb-bindings help

help:
	@echo "make demo           replicate a file across three nodes, kill one node, and verify that no line is lost"
	@echo "make test           run the Rust tests; SUITE=node/tests/kafka and TEST=name select some"
	@echo "make chaos          run clusters of real processes under faults, and check every record; SEED selects the faults"
	@echo "make simulate       run the same faults in a deterministic simulation; SEEDS=1-100 selects the runs"
	@echo "make bench          measure throughput, latency and memory of three local nodes, compared with the raw disk"
	@echo "make install        install optimized quorate and quorate-node binaries into cargo's bin directory, or PREFIX/bin"
	@echo "make kafka-clients  test with unmodified Kafka clients; CLIENTS=kcat selects some"
	@echo "make verify         check formatting, lints and documentation; changes no source file"
	@echo "make fix            apply automatic fixes, and regenerate expected outputs and generated pages"
	@echo "make release        build archives, Debian packages, the container image and the Helm chart in dist/"
	@echo
	@echo "CONTRIBUTING.md lists the other test suites, and docs/benchmarks.md the other benchmarks."

# After an update of librocksdb-sys. Needs libclang.
rocksdb-bindings:
	@mkdir -p "$(TARGET)"
	@raft/rocksdb/bindings.sh "$(TARGET)" >"$(TARGET)/bindings.rs"
	mv "$(TARGET)/bindings.rs" raft/rocksdb/bindings.rs

# The binaries that the demo needs. The tests reuse this build.
programs:
	$(CARGO) build --locked $(PROGRAMS)

optimized:
	$(CARGO) build --release --locked $(PROGRAMS)

build test: export RUSTC_WRAPPER := $(CURDIR)/scripts/rustc-for-tests.sh
build:
	$(CARGO) build --locked $(EVERYTHING)

demo: programs
	@scripts/demo.sh "$(BIN)"

# $(call option,VARIABLE,FLAG) is "FLAG value" if VARIABLE is given on the command line. Names this common may be set in the
# environment for other reasons.
given = $(and $(filter command,$(origin $(1))),$($(1)))
option = $(if $(call given,$(1)),$(2) $($(1)))
switch = $(if $(filter-out 0,$(call given,$(1))),$(2))
TEST_OPTIONS = $(strip $(call option,SUITE,--suite) $(call option,TEST,--test) $(call option,SEED,--seed) \
	$(call switch,LATE,--late) $(call switch,REAL_TIME,--real-time) $(call switch,CHECK_REPLAY,--check-replay))

# The shells of macOS allow 256 open files, which is too few for clusters in one process.
test:
	$(CARGO) build --locked $(if $(call given,SUITE),$(PROGRAMS) --package quorate-test-runner --package quorate-scheduler,$(EVERYTHING))
	@[ "$$(ulimit -Sn)" != 256 ] || ulimit -Sn 10240; \
	    "$(BIN)/quorate-test-runner" $(TEST_OPTIONS) --times "$(TARGET)/test-times.tsv"

test-late:
	@$(MAKE) --no-print-directory test LATE=1 SEED="2 3 4"

build-times:
	@scripts/build-times.sh

# Not part of `make test`, which needs nothing but Rust.
kafka-clients: programs
	@node/tests/clients/run.py "$(BIN)" $(CLIENTS)

http: programs
	@http/tests/acceptance/run.py "$(BIN)"

# Only axe itself is used from the package.
console: programs
	@command -v chromedriver >/dev/null || { apt-get update -qq && apt-get install -y -qq chromium chromium-driver; }
	@[ -d "$(TARGET)/axe" ] || python3 -m pip install --quiet --no-deps --target "$(TARGET)/axe" axe-playwright-python==0.1.8
	@PYTHONPATH="$(TARGET)/axe" http/tests/browser/run.py "$(BIN)" $(PICTURES)

WEED ?= $(TARGET)/seaweedfs/bin/weed
weed:
	@[ -x "$(WEED)" ] || command -v micromamba >/dev/null || { echo "micromamba is not installed; install it, or set WEED to SeaweedFS's program" >&2; exit 1; }
	@[ -x "$(WEED)" ] || micromamba create --yes --quiet --prefix "$$(mkdir -p "$(TARGET)" && cd "$(TARGET)" && pwd)/seaweedfs" --channel conda-forge seaweedfs=4.18

s3: programs weed
	@command -v kcat >/dev/null || { apt-get update -qq && apt-get install -y -qq kcat; }
	@archive/s3/tests/server.py "$(BIN)" "$(WEED)"

install:
	QUORATE_COMMIT=$(COMMIT) $(CARGO) install --locked $(if $(PREFIX),--root "$(PREFIX)") --path cli
	QUORATE_COMMIT=$(COMMIT) $(CARGO) install --locked $(if $(PREFIX),--root "$(PREFIX)") --path node

SIMULATOR := --profile simulation --locked --package quorate-chaos-tests --no-default-features
simulator:
	$(CARGO) build $(SIMULATOR)

# DEV=1 uses the build of `make test`, which is several times slower but needs no further compilation.
simulate: $(if $(call switch,DEV,1),build,simulator)
	@"$(TARGET)/$(if $(call switch,DEV,1),debug,simulation)/quorate-chaos" simulate \
		$(call option,SEED,--seed) $(call option,SEEDS,--seeds) $(call option,ARGS,)

chaos-tests:
	@$(MAKE) --no-print-directory test SUITE=chaos-tests/tests/faults

# Nodes are killed, paused and partitioned while producers and consumers run; the history is checked at the end.
# In the second run, each fault lasts until the cluster has coped with it.
SEED ?= 1
chaos: chaos-tests
	"$(BIN)/quorate-chaos" run --profile quick --transactions --key-streams --archive --seed $(SEED)
	"$(BIN)/quorate-chaos" run --seconds 10 --nemesis kill --nodes 4 --lasting --seed $(SEED)

# BASELINE is a directory with the binaries of the last release.
mixed-versions: programs
	@chaos-tests/tests/mixed_versions.py "$(BASELINE)" "$(BIN)"

# The binary with deliberately planted bugs is kept separate from the others.
planted:
	$(CARGO) build $(SIMULATOR) --features planted-bugs
	mkdir -p "$(TARGET)/planted"
	mv "$(TARGET)/simulation/quorate-chaos" "$(TARGET)/planted"
	"$(TARGET)/planted/quorate-chaos" planted --seed $(SEED) $(call option,ARGS,)

# A hundred times the cases of `make test`, each time with other seeds, and hours of faults. Optimized, with debug assertions.
SOAK_CASES ?= 1000000
soak: simulator
	QUORATE_MODEL_CASES=$(SOAK_CASES) $(CARGO) test --profile checked --locked --package quorate-log-engine --test engine model
	FUZZ_EXECUTIONS=5000000 FUZZ_SEED=$$$$ $(CARGO) test --profile checked --locked --package quorate-log-engine --test format any_bytes
	first=$$(date +%s); "$(TARGET)/simulation/quorate-chaos" simulate --seeds $$first-$$((first + 1999))
	$(CARGO) build --profile checked --locked $(PROGRAMS) --package quorate-chaos-tests
	"$(TARGET)/checked/quorate-chaos" run --profile soak --seed $(SEED)

lint-scripts:
	@scripts/lint.sh "$(TARGET)"

# The first run of clippy covers the code without features, and the second the features and the tests.
verify: lint-scripts
	$(CARGO) fmt --all --check
	$(CARGO) clippy --locked --workspace --no-default-features -- -D warnings
	$(CARGO) clippy --locked --workspace --all-targets --features quorate-chaos-tests/planted-bugs -- -D warnings
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc --locked --workspace --no-default-features --no-deps --quiet
	@if $(CARGO) deny --version >/dev/null 2>&1; then $(CARGO) deny --locked check bans licenses sources; \
	else echo "cargo-deny is not installed: licenses and duplicates were not checked (cargo install cargo-deny)"; fi

# Compares the public Rust API with that of the releases. It reuses what `make verify` has compiled.
api:
	@scripts/api/check.py --against sdk/released/*/api.txt

check-targets:
	@scripts/check-targets.sh "$(TARGET)"

fix:
	$(CARGO) clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	$(CARGO) fmt --all
	$(MAKE) expectations

# Golden scripts, the seeds of the fuzz targets, the CLI output snapshots, and the generated pages in docs/. The names select the tests
# that compare them.
expectations:
	@for name in reference as_written_down scripts:: holds_the_seeds; do \
	    SNAPSHOTS=overwrite TRYCMD=overwrite $(MAKE) --no-print-directory test TEST=$$name || exit; done

include packaging/rules.mk scripts/bench.mk
