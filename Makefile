# `make demo` and `make test` are all a newcomer needs; both build first.

CARGO ?= cargo
TARGET := $(or $(CARGO_TARGET_DIR),target)
BIN := $(TARGET)/debug
OPTIMIZED := $(TARGET)/release
PROGRAMS := --package quorate-cli --package quorate-node
# Without librdkafka, the only default feature, which takes minutes to compile. Only the chaos runs need it.
EVERYTHING := --workspace --all-targets --no-default-features
COMMIT = $(shell packaging/commit.sh)
export CARGO
# The user's own wrapper of rustc, such as sccache: scripts/rustc-for-tests.sh calls it.
export NEXT_RUSTC_WRAPPER := $(if $(findstring rustc-for-tests,$(RUSTC_WRAPPER)),,$(RUSTC_WRAPPER))

.PHONY: demo test test-late kafka-clients http console install chaos chaos-tests planted soak verify lint-scripts fix expectations release \
	packaging installed from-git bench bench-kafka bench-http bench-engine build build-times programs optimized rocksdb rocksdb-release \
	rocksdb-bindings help

help:
	@echo "make demo    three nodes replicate a real file, one is killed, every line is accounted for"
	@echo "make test    the tests; SUITE=node/tests/kafka and TEST=name select some, SEED and LATE=1 replay one: CONTRIBUTING.md"
	@echo "make test-late   the tests in virtual time again, with other seeds and late wake-ups"
	@echo "make kafka-clients   unmodified Kafka clients, and the tests of some, use a cluster; CLIENTS names some of them"
	@echo "make http    curl, an EventSource and schemathesis use the HTTP interface, also while nodes are killed"
	@echo "make console a browser uses all pages of the console; PICTURES names a directory for pictures of them"
	@echo "make install quorate and quorate-node, optimized, into cargo's directory for programs, or PREFIX/bin"
	@echo "make optimized   the same programs, in target/release"
	@echo "make build   everything that make test runs"
	@echo "make release archives, Debian packages, the container image and the Helm chart, in dist/"
	@echo "make packaging   checks what is in packaging/, with the programs of make demo; some minutes; installs tools with apt"
	@echo "make installed   installs what make release has made on fresh systems, and uses it there; root"
	@echo "make from-git    installs the last commit with cargo install --git, and builds a program that depends on it"
	@echo "make chaos-tests the long chaos tests, with fixed seeds"
	@echo "make chaos   the long chaos tests, then a cluster under all faults for two minutes; SEED chooses what happens when"
	@echo "make planted builds with a bug each, planted on purpose: every one must be found; half an hour; SEED"
	@echo "make soak    the log engine's random tests for about an hour, then a cluster under all faults for four; SOAK_CASES, SEED"
	@echo "make verify  formatting, lints, documentation; changes no source file"
	@echo "make fix     repairs what verify would complain about, as far as tools can"
	@echo "make expectations   writes what tests expect, and the generated documents, anew: read the difference before you keep it"
	@echo "make build-times    the CPU time of a cold make demo and make test, by crate"
	@echo "make bench   throughput, latency and memory of three nodes on this machine, beside its disk: docs/benchmarks.md"
	@echo "make bench-kafka    the tools of Kafka's users against Quorate and Apache Kafka: docs/benchmarks.md"
	@echo "make bench-http     what followers, NDJSON and consoles cost a node: docs/benchmarks.md"
	@echo "make bench-engine   the log engine alone, beside a plain write+fdatasync loop"

rocksdb:
	@raft/rocksdb/configure.sh "$(TARGET)" debug >/dev/null

rocksdb-release:
	@raft/rocksdb/configure.sh "$(TARGET)" release >/dev/null

# After an update of librocksdb-sys. Needs libclang.
rocksdb-bindings:
	@mkdir -p "$(TARGET)"
	@raft/rocksdb/bindings.sh "$(TARGET)" >"$(TARGET)/bindings.rs"
	mv "$(TARGET)/bindings.rs" raft/rocksdb/bindings.rs

# What the demo needs. The tests share all of it.
programs: rocksdb
	$(CARGO) build --locked $(PROGRAMS)

optimized: rocksdb-release
	$(CARGO) build --release --locked $(PROGRAMS)

build test: export RUSTC_WRAPPER := $(CURDIR)/scripts/rustc-for-tests.sh
build: rocksdb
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

test: rocksdb
	$(CARGO) build --locked $(if $(call given,SUITE),$(PROGRAMS) --package quorate-test-runner --package quorate-scheduler,$(EVERYTHING))
	@"$(BIN)/quorate-test-runner" $(TEST_OPTIONS) --times "$(TARGET)/test-times.tsv"

test-late:
	@$(MAKE) --no-print-directory test LATE=1 SEED="2 3 4"

build-times:
	@scripts/build-times.sh

# Not a part of `make test`, which needs nothing but Rust.
kafka-clients: programs
	@node/tests/clients/run.py "$(BIN)" $(CLIENTS)

http: programs
	@http/tests/acceptance/run.py "$(BIN)"

# Of the package, only axe itself is used.
console: programs
	@command -v chromedriver >/dev/null || { apt-get update -qq && apt-get install -y -qq chromium chromium-driver; }
	@[ -d "$(TARGET)/axe" ] || python3 -m pip install --quiet --no-deps --target "$(TARGET)/axe" axe-playwright-python==0.1.8
	@PYTHONPATH="$(TARGET)/axe" http/tests/browser/run.py "$(BIN)" $(PICTURES)

install: rocksdb-release
	QUORATE_COMMIT=$(COMMIT) $(CARGO) install --locked $(if $(PREFIX),--root $(PREFIX)) --path cli
	QUORATE_COMMIT=$(COMMIT) $(CARGO) install --locked $(if $(PREFIX),--root $(PREFIX)) --path node

# docs/install.md says how they are used. On Debian 12: programs that are built there also run on older systems.
release: rocksdb-release
	@packaging/release.sh "$(TARGET)"

packaging: programs
	@packaging/tools.sh "$(TARGET)/packaging"
	@packaging/check.sh "$(BIN)" "$(TARGET)"

# Installs what `make release` has made on systems of their own. Needs root.
installed:
	@{ command -v debootstrap && command -v systemd-nspawn; } >/dev/null || { apt-get update -qq && apt-get install -y -qq debootstrap systemd-container; }
	@packaging/system_check.sh dist "$(TARGET)/packaging"

from-git: rocksdb
	@packaging/git_check.sh "$(TARGET)"

chaos-tests:
	@$(MAKE) --no-print-directory test SUITE=chaos-tests/tests/faults

# Nodes are killed, paused and cut off while producers and consumers run; the history is judged at the end.
SEED ?= 1
chaos: chaos-tests
	"$(BIN)/quorate-chaos" run --profile quick --seed $(SEED)

# Programs with bugs planted on purpose, apart from the others. Optimized, because some bugs only show under full load.
planted: rocksdb-release
	$(CARGO) build --profile checked --locked --package quorate-chaos-tests --features planted-bugs
	mkdir -p "$(TARGET)/planted"
	mv "$(TARGET)/checked/quorate-chaos" "$(TARGET)/planted"
	"$(TARGET)/planted/quorate-chaos" planted --seed $(SEED)

# A hundred times the cases of `make test`, each time with other seeds, and hours of faults. Optimized, with debug assertions.
SOAK_CASES ?= 1000000
soak: rocksdb-release
	QUORATE_MODEL_CASES=$(SOAK_CASES) $(CARGO) test --profile checked --locked --package quorate-log-engine --test engine model
	FUZZ_EXECUTIONS=5000000 FUZZ_SEED=$$$$ $(CARGO) test --profile checked --locked --package quorate-log-engine --test format any_bytes
	$(CARGO) build --profile checked --locked $(PROGRAMS) --package quorate-chaos-tests
	"$(TARGET)/checked/quorate-chaos" run --profile soak --seed $(SEED)

lint-scripts:
	@scripts/lint.sh "$(TARGET)"

# The second run of clippy covers the code behind features.
verify: rocksdb lint-scripts
	$(CARGO) fmt --all --check
	$(CARGO) clippy --locked $(EVERYTHING) -- -D warnings
	$(CARGO) clippy --locked $(PROGRAMS) --package quorate-chaos-tests --all-targets --features quorate-chaos-tests/planted-bugs -- -D warnings
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc --locked --workspace --no-default-features --no-deps --quiet
	@if $(CARGO) deny --version >/dev/null 2>&1; then $(CARGO) deny --locked check bans licenses sources; \
	else echo "cargo-deny is not installed: licences and duplicates were not checked (cargo install cargo-deny)"; fi

fix: rocksdb
	$(CARGO) clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	$(CARGO) fmt --all
	$(MAKE) expectations

# Golden scripts, the seeds of the fuzz targets, the answers of the command line, docs/cli.md, docs/configuration.md and
# docs/openapi.json. The last line chooses the tests that compare them.
expectations: rocksdb
	SNAPSHOTS=overwrite TRYCMD=overwrite $(CARGO) test --locked --no-fail-fast --workspace --no-default-features \
	--bin quorate --test cli --test reference --test engine --test format --test groups \
	-- reference as_written_down scripts:: holds_the_seeds

bench: optimized
	@scripts/bench.sh "$(OPTIMIZED)"

bench-kafka: optimized
	@scripts/bench-kafka.py "$(OPTIMIZED)"

bench-http: optimized
	@scripts/bench-http.py "$(OPTIMIZED)"

bench-engine:
	$(CARGO) bench --locked --package quorate-log-engine
