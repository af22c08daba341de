"""The workloads and the simulated systems of the benchmarks. Their commands are scripts/bench-*."""
