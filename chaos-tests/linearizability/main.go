// Linearizability checks the history of a chaos run with Porcupine. It shares no code with the checker of quorate-chaos.
//
// It covers appends, conditional appends, end offsets and the final read. It ignores polls, which may lag, consumer groups, and the
// topics with compaction, transactions or a key index.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"time"
)

const (
	exitLinearizable = 0
	exitViolated     = 1
	exitUndecided    = 2 // also for invalid input
)

const usage = "usage: linearizability [-timeout 5m] history.jsonl"

func main() {
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}

func run(arguments []string, stdout, stderr io.Writer) int {
	fail := func(format string, values ...any) int {
		fmt.Fprintf(stderr, format+"\n", values...)
		return exitUndecided
	}
	flags := flag.NewFlagSet("linearizability", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	timeout := flags.Duration("timeout", 5*time.Minute, "the time limit for all partitions together")
	if err := flags.Parse(arguments); err != nil && !errors.Is(err, flag.ErrHelp) {
		return fail("%v; %s", err, usage)
	} else if err != nil || flags.NArg() != 1 {
		return fail(usage)
	}
	file, err := os.Open(flags.Arg(0))
	if err != nil {
		return fail("cannot read the history: %v", err)
	}
	defer file.Close()
	partitions, err := readHistory(file)
	if err != nil {
		return fail("cannot read the history: %v", err)
	}

	var counts [kindCount]int
	var violated, undecided int
	deadline := time.Now().Add(*timeout)
	// One at a time, to limit the memory.
	for _, key := range slices.SortedFunc(maps.Keys(partitions), func(a, b partitionKey) int { return slices.Compare(a[:], b[:]) }) {
		if err := search(partitions[key], time.Until(deadline), searchBytesMax); err != nil {
			fmt.Fprintf(stderr, "topic %d partition %d: %v\n", key[0], key[1], err)
			if !errors.Is(err, errViolated) {
				undecided++
				continue
			}
			violated++
		}
		for _, op := range partitions[key] {
			counts[op.kind]++
		}
	}
	for kind, count := range counts {
		fmt.Fprintf(stdout, "%8d %s\n", count, kindNames[kind])
	}
	switch {
	case violated > 0:
		fmt.Fprintf(stdout, "violated: %d of %d partitions\n", violated, len(partitions))
		return exitViolated
	case undecided > 0:
		fmt.Fprintf(stdout, "undecided: %d of %d partitions\n", undecided, len(partitions))
		return exitUndecided
	case counts[appended]+counts[conditionMet] == 0:
		return fail("the history has no acknowledged appends to check; use the history.jsonl of `quorate-chaos run`")
	}
	fmt.Fprintf(stdout, "linearizable: %d of %[1]d partitions\n", len(partitions))
	return exitLinearizable
}
