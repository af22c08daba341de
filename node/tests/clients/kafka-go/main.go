// Reads an existing topic with kafka-go, in the way that judge.py describes for READ_ONLY.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/segmentio/kafka-go"
)

var (
	servers = strings.Split(os.Getenv("KAFKA"), ",")
	topic   = os.Getenv("TOPIC")
)

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func show(message kafka.Message) {
	var headers []string
	for _, header := range message.Headers {
		headers = append(headers, fmt.Sprintf("%s=%s", header.Key, header.Value))
	}
	fmt.Println("read", message.Partition, message.Offset, string(message.Key), strings.Join(headers, ","), string(message.Value))
}

func read(partition int, isolation kafka.IsolationLevel) {
	connection, err := kafka.DialLeader(context.Background(), "tcp", servers[0], topic, partition)
	must(err)
	first, last, err := connection.ReadOffsets()
	must(err)
	must(connection.Close())
	fmt.Println("first", partition, first)
	fmt.Println("last", partition, last)
	// MaxWait is the timeout of a fetch. The broker is asked to wait a second less, or three quarters of a shorter timeout.
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers: servers, Topic: topic, Partition: partition, IsolationLevel: isolation, MaxWait: 1200 * time.Millisecond,
		ErrorLogger: kafka.LoggerFunc(log.Printf),
	})
	// The client has no position beyond its last record. After several fetches without records, it has delivered all.
	for idle := int64(0); idle < 4; {
		wait, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
		message, err := reader.ReadMessage(wait)
		cancel()
		stats := reader.Stats()
		if errors.Is(err, context.DeadlineExceeded) {
			idle += stats.Fetches
		} else {
			must(err)
			show(message)
			idle = 0
		}
		if stats.Errors > 0 {
			must(fmt.Errorf("a fetch of partition %d has failed", partition))
		}
		if stats.Fetches > 100 {
			must(fmt.Errorf("the client fetches partition %d without waiting, so it is stuck before the end", partition))
		}
	}
	must(reader.Close())
}

func main() {
	partitions, err := strconv.Atoi(os.Getenv("PARTITIONS"))
	must(err)
	isolation := kafka.ReadUncommitted
	if os.Getenv("ISOLATION") == "read_committed" {
		isolation = kafka.ReadCommitted
	}
	for partition := range partitions {
		read(partition, isolation)
	}
}
