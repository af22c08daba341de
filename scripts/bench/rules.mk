# The benchmarks, which docs/benchmarks.md describes. Included by the Makefile.

.PHONY: bench bench-builds bench-limits bench-sweep bench-overload bench-kafka bench-compaction bench-transactions bench-mirror bench-keys bench-jobs bench-archive bench-http bench-engine

bench: optimized
	@scripts/bench.sh "$(OPTIMIZED)"

bench-builds: optimized
	@scripts/bench-builds.py $(if $(BASELINE),"$(BASELINE)") "$(OPTIMIZED)"

bench-limits: optimized
	@scripts/bench-limits.py "$(OPTIMIZED)" $(or $(SIZES),64:1000 23:100000)

bench-sweep: optimized
	@scripts/bench-sweep.py "$(OPTIMIZED)" $(if $(BASELINE),"$(BASELINE)") kafka

bench-overload: optimized
	@scripts/bench-overload.py Quorate="$(OPTIMIZED)" $(if $(BASELINE),baseline="$(BASELINE)")

bench-kafka: optimized
	@scripts/bench-kafka.py "$(OPTIMIZED)"

bench-compaction: optimized
	@scripts/bench-compaction.py "$(OPTIMIZED)"

bench-transactions: optimized
	@scripts/bench-transactions.py "$(OPTIMIZED)"

bench-mirror: optimized
	@scripts/bench-mirror.py "$(OPTIMIZED)"

bench-keys: optimized
	@scripts/bench-keys.py "$(OPTIMIZED)"

bench-jobs: optimized
	@scripts/bench-jobs.sh "$(OPTIMIZED)"

bench-archive: optimized weed
	$(CARGO) build --profile $(PROFILE) --locked $(PROGRAMS) --example age-archive
	@scripts/bench-archive.py "$(OPTIMIZED)" "$(WEED)"

bench-http: optimized
	@scripts/bench-http.py "$(OPTIMIZED)"

bench-engine:
	$(CARGO) bench --locked --package quorate-log-engine
