"""The code that the Python tests and the benchmarks share. It imports from neither, and needs only the standard library.

    checks         failures, and waiting for a condition with a deadline
    processes      running other programs, and stopping on signals
    ports          free ports on loopback
    cli            the `quorate` command, isolated from the developer's settings
    cluster        a cluster of `quorate local`; `archive_cluster` and `http_cluster` extend it
    apache_kafka   Apache Kafka, for comparisons; `single_kafka` has one broker
    seaweed        an S3 server
    packages       Kafka clients from their package registries
    wire           single requests of the Kafka protocol
    usage          the CPU time, memory and disk writes of processes
    rounds         medians of a benchmark's rounds
    settings       the environment variables of a benchmark
"""
