package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The group member for ../mirror/groups.py.
func readUntilInputEnds(group string) {
	client := connect(kgo.ConsumerGroup(group), kgo.ConsumeTopics(strings.Fields(os.Getenv("TOPICS"))...))
	defer client.Close()
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	for fetches := client.PollFetches(ctx); ctx.Err() == nil; fetches = client.PollFetches(ctx) {
		must(fetches.Err())
		fetches.EachRecord(func(record *kgo.Record) { fmt.Println(record.Topic, record.Offset) })
		must(client.CommitUncommittedOffsets(context.Background()))
	}
}
