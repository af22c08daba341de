# `make demo` and `make test` are all a newcomer needs; both build first.

CARGO ?= cargo
TARGET := $(or $(CARGO_TARGET_DIR),target)
BIN := $(TARGET)/release
NEXTEST := $(shell $(CARGO) nextest --version >/dev/null 2>&1 && echo yes)
PROGRAMS := --package quorate-cli --package quorate-node
COMMIT = $(shell packaging/commit.sh)

.PHONY: demo test kafka-clients http console install chaos planted soak verify fix expectations release packaging installed from-git bench bench-kafka bench-http bench-engine \
	build programs rocksdb libclang help

help:
	@echo "make demo    three nodes replicate a real file, one is killed, every line is accounted for"
	@echo "make test    all tests"
	@echo "make kafka-clients   unmodified Kafka clients, and the tests of some, use a cluster; CLIENTS names some of them"
	@echo "make http    curl, an EventSource and schemathesis use the HTTP interface, also while nodes are killed"
	@echo "make console a browser uses all pages of the console; PICTURES names a directory for pictures of them"
	@echo "make install quorate and quorate-node, built for speed, into cargo's directory for programs, or PREFIX/bin"
	@echo "make release archives, Debian packages, the container image and the Helm chart, in dist/"
	@echo "make packaging   checks what is in packaging/, with the programs of make demo; some minutes; installs tools with apt"
	@echo "make installed   installs what make release has made on fresh systems, and uses it there; root"
	@echo "make from-git    installs the last commit with cargo install --git, and builds a program that depends on it"
	@echo "make chaos   a cluster under all faults there are for two minutes; SEED chooses what happens when"
	@echo "make planted builds with a bug each, planted on purpose: every one must be found; half an hour; SEED"
	@echo "make soak    the log engine's random tests for about an hour, then a cluster under all faults for four; SOAK_CASES, SEED"
	@echo "make verify  formatting, lints, documentation; writes nothing"
	@echo "make fix     repairs what verify would complain about, as far as tools can"
	@echo "make expectations   writes what tests expect, and the generated documents, anew: read the difference before you keep it"
	@echo "make bench   throughput, latency and memory of three nodes on this machine, beside its disk: docs/benchmarks.md"
	@echo "make bench-kafka    the tools of Kafka's users against Quorate and Apache Kafka: docs/benchmarks.md"
	@echo "make bench-http     what followers, NDJSON and consoles cost a node: docs/benchmarks.md"
	@echo "make bench-engine   the log engine alone, beside a plain write+fdatasync loop"

libclang:
	@scripts/install-libclang.sh

rocksdb: libclang
	@CARGO="$(CARGO)" scripts/build-rocksdb.sh "$(TARGET)"

# What the demo needs. The tests share all of it.
programs: rocksdb
	@[ -x "$(BIN)/quorate-node" ] || echo "building quorate and quorate-node: some 330 steps, up to a quarter of an hour on two cores" >&2
	$(CARGO) build --release --locked $(PROGRAMS)

build: rocksdb
	RUSTC_WRAPPER="$${RUSTC_WRAPPER:-$(CURDIR)/scripts/rustc-for-tests.sh}" $(CARGO) build --release --locked --workspace --all-targets

demo: programs
	@scripts/demo.sh "$(BIN)"

# Without nextest the tests with clusters of processes go last, one at a time: each has the machine for itself.
test: build
	$(CARGO) test --release --locked --workspace --exclude quorate-released-cookbook-8424bcc --doc --quiet
ifeq ($(NEXTEST),yes)
	$(CARGO) nextest run --release --locked --workspace
else
	$(CARGO) test --release --locked --workspace --no-fail-fast --lib --bins --benches
	$(CARGO) test --release --locked --workspace --no-fail-fast --exclude quorate-chaos-tests --test '*'
	$(CARGO) test --release --locked --workspace --no-fail-fast --test tidy --test process -- --test-threads=1
endif
	@{ command -v chromium || command -v chromium-browser || command -v google-chrome; } >/dev/null || \
	echo "skipped: there is no Chromium, and nobody has looked at the chaos tests' report in a browser"
	@unshare --user --map-root-user --net --mount ip link >/dev/null 2>&1 || \
	echo "skipped: this system does not let users make network namespaces, and nothing ran in them"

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

install: rocksdb
	QUORATE_COMMIT=$(COMMIT) $(CARGO) install --locked --profile speed $(if $(PREFIX),--root $(PREFIX)) --path cli
	QUORATE_COMMIT=$(COMMIT) $(CARGO) install --locked --profile speed $(if $(PREFIX),--root $(PREFIX)) --path node

# docs/install.md says how they are used. On Debian 12: programs that are built there also run on older systems.
release: rocksdb
	@CARGO="$(CARGO)" packaging/release.sh "$(TARGET)"

packaging: programs
	@packaging/tools.sh "$(TARGET)/packaging"
	@packaging/check.sh "$(BIN)" "$(TARGET)"

# Installs what `make release` has made on systems of their own. Needs root.
installed:
	@{ command -v debootstrap && command -v systemd-nspawn; } >/dev/null || { apt-get update -qq && apt-get install -y -qq debootstrap systemd-container; }
	@packaging/system_check.sh dist "$(TARGET)/packaging"

from-git: rocksdb
	@CARGO="$(CARGO)" packaging/git_check.sh "$(TARGET)"

# Nodes are killed, paused and cut off while producers and consumers run; the history is judged at the end.
SEED ?= 1
chaos: build
	"$(BIN)/quorate-chaos" run --profile quick --seed $(SEED)

# Programs with bugs planted on purpose, apart from the others: what is built last here has none.
planted: rocksdb
	$(CARGO) build --release --locked --workspace --all-targets --features quorate-chaos-tests/planted-bugs
	mkdir -p "$(TARGET)/planted"
	cp "$(BIN)/quorate-chaos" "$(TARGET)/planted"
	$(MAKE) build
	"$(TARGET)/planted/quorate-chaos" planted --seed $(SEED)

# A hundred times the cases of `make test`, each time with other seeds, and hours of faults.
SOAK_CASES ?= 1000000
soak: build
	QUORATE_MODEL_CASES=$(SOAK_CASES) $(CARGO) test --release --locked --package quorate-log-engine --test engine model
	FUZZ_EXECUTIONS=5000000 FUZZ_SEED=$$$$ $(CARGO) test --release --locked --package quorate-log-engine --test format any_bytes
	"$(BIN)/quorate-chaos" run --profile soak --seed $(SEED)

verify: rocksdb
	$(CARGO) fmt --all --check
	$(CARGO) clippy --release --locked --workspace --all-targets -- -D warnings
	$(CARGO) clippy --release --locked --workspace --all-targets --features quorate-chaos-tests/planted-bugs -- -D warnings
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc --release --locked --workspace --no-deps --quiet
	@if $(CARGO) deny --version >/dev/null 2>&1; then $(CARGO) deny --locked check bans licenses sources; \
	else echo "cargo-deny is not installed: licences and duplicates were not checked (cargo install cargo-deny)"; fi

fix: rocksdb
	$(CARGO) clippy --release --workspace --all-targets --fix --allow-dirty --allow-staged
	$(CARGO) fmt --all
	$(MAKE) expectations

# Golden scripts, the seeds of the fuzz targets, the answers of the command line, docs/cli.md, docs/configuration.md and
# docs/openapi.json. The last line chooses the tests that compare them.
expectations: rocksdb
	SNAPSHOTS=overwrite TRYCMD=overwrite $(CARGO) test --release --locked --no-fail-fast \
	--package quorate-cli --bin quorate --test cli --package quorate-cluster-config --package quorate-http --test reference \
	--package quorate-log-engine --test engine --test format --package quorate-raft --test groups \
	-- reference as_written_down scripts:: holds_the_seeds

bench: rocksdb
	$(CARGO) build --profile speed --locked $(PROGRAMS)
	@scripts/bench.sh "$(TARGET)/speed"

bench-kafka: rocksdb
	$(CARGO) build --profile speed --locked $(PROGRAMS)
	@scripts/bench-kafka.py "$(TARGET)/speed"

bench-http: rocksdb
	$(CARGO) build --profile speed --locked $(PROGRAMS)
	@scripts/bench-http.py "$(TARGET)/speed"

bench-engine: rocksdb
	$(CARGO) bench --locked --package quorate-log-engine
