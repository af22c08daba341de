# The long tier of the tests, which CONTRIBUTING.md describes. Included by the Makefile.

# Each part runs alone, too. The workflow in .github/workflows/long.yml gets them from `make long-parts`.
LONG_PARTS := seeds lifetimes planted test-late test-real-time chaos-full-rate linearizability optimized-demo released mixed-versions \
	all-clients check-targets from-git sdk-packages packaging artifacts

.PHONY: long long-parts $(LONG_PARTS) soak

# One at a time, because they share ports and build directories.
long:
	@failed=; for part in $(LONG_PARTS); do echo "== make $$part"; $(MAKE) --no-print-directory $$part || failed="$$failed $$part"; done; \
	    [ -z "$$failed" ] || { echo "failed parts:$$failed" >&2; exit 1; }; echo "all parts passed"

long-parts:
	@echo $(LONG_PARTS)

# The default seeds, a replay, each lasting fault, and 300 seeds that have not run before.
seeds: simulator
	$(SIMULATE)
	$(SIMULATE) --seeds 61-70 --check-replay
	$(SIMULATE) --seeds 1-18 $(ONLY_LASTING)
	first=$$(date +%s); echo "seeds from $$first"; $(SIMULATE) --seeds $$first-$$((first + 299))

# SEEDS selects others.
lifetimes: simulator
	first=$$(date +%s); $(SIMULATE) --lifetime --seeds $(or $(call given,SEEDS),$$first-$$((first + 99)))

planted: simulator
	"$(TARGET)/simulation/quorate-chaos" planted --seed $(SEED) $(call option,ARGS,)

test-late:
	@$(MAKE) --no-print-directory test TIER=base,ci LATE=1 SEED="2 3 4"

# As on macOS, which has no virtual time.
test-real-time:
	@$(MAKE) --no-print-directory test TIER=base,ci REAL_TIME=1

# The nodes of a chaos run are processes of quorate-chaos, so this reuses most of the build of the simulator.
chaos-full-rate: librdkafka-path
	$(CARGO) build $(SIMULATOR) $(LIBRDKAFKA)
	@$(MAKE) --no-print-directory chaos CHAOS="$(TARGET)/simulation/quorate-chaos"

linearizability: librdkafka-path
	$(CARGO) build $(SIMULATOR) $(LIBRDKAFKA)
	@chaos-tests/linearizability/check.sh "$(TARGET)" $(SEED)

optimized-demo: optimized
	@work=$$(mktemp -d); BASE_PORT=17101 scripts/demo.sh "$(OPTIMIZED)" "$$work"; status=$$?; \
	    "$(OPTIMIZED)/quorate" local stop --dir "$$work/cluster"; rm -rf "$$work"; exit $$status

# Builds the releases that are not in the cache.
released: programs
	@chaos-tests/released/check.sh "$(BIN)"

# BASELINE is a directory with the binaries of an older build. The default is the last release.
mixed-versions: programs
	@old="$(or $(BASELINE),$$(chaos-tests/released/check.sh --programs))" && chaos-tests/tests/mixed_versions.py "$$old" "$(BIN)"

# The test `upgrade` starts with the release that had no authentication. With CI set, a missing client would be skipped.
all-clients:
	@for program in go mvn npm tshark; do command -v $$program >/dev/null || { echo "$$program is not installed; the tests need it" >&2; exit 1; }; done
	@old=$$(chaos-tests/released/check.sh --programs 8424bcc) && RELEASED=$$old env -u CI $(MAKE) --no-print-directory kafka-clients

check-targets: cross-tools
	@scripts/build/check-targets.sh "$(TARGET)"

artifacts:
	@$(MAKE) --no-print-directory -j1 cross-tools release installed emulated

# Not a part of the tier, because it takes hours: a million model cases, each time with other seeds, and a long chaos run.
SOAK_CASES ?= 1000000
soak: librdkafka-path simulator
	QUORATE_MODEL_CASES=$(SOAK_CASES) $(CARGO) test --profile checked --locked --package quorate-log-engine --test engine model
	FUZZ_EXECUTIONS=5000000 FUZZ_SEED=$$$$ $(CARGO) test --profile checked --locked --package quorate-log-engine --test format any_bytes
	first=$$(date +%s); $(SIMULATE) --seeds $$first-$$((first + 1999))
	$(CARGO) build $(SIMULATOR) $(LIBRDKAFKA)
	"$(TARGET)/simulation/quorate-chaos" run --profile soak --seed $(SEED)
