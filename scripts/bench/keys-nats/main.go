// The NATS server and its conditional writers, for bench-keys.py.
//
//	keys-nats serve CONFIG
//	keys-nats write URLS WRITERS SECONDS
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const partitions, recordsPerKey, valueBytes = 4, 20, 200
const errSubjectInFlight = 10164

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	if os.Args[1] == "serve" {
		node := must(server.NewServer(must(server.ProcessConfigFile(os.Args[2]))))
		node.ConfigureLogger()
		node.Start()
		node.WaitForShutdown()
		return
	}
	writers, seconds := must(strconv.Atoi(os.Args[3])), must(strconv.Atoi(os.Args[4]))
	client := must(jetstream.New(must(nats.Connect(os.Args[2], nats.RetryOnFailedConnect(true)))))
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(90+seconds)*time.Second)
	defer cancel()
	for partition := range partitions {
		name := fmt.Sprint("events", partition)
		// The cluster needs some seconds to elect its leaders.
		for {
			attempt, cancel := context.WithTimeout(ctx, 2*time.Second)
			_, err := client.CreateStream(attempt, jetstream.StreamConfig{Name: name, Subjects: []string{name + ".*"}, Replicas: 3})
			cancel()
			if must(err, ctx.Err()) == nil {
				break
			}
			time.Sleep(200 * time.Millisecond)
		}
	}
	var total atomic.Int64
	var running sync.WaitGroup
	began, value := time.Now(), make([]byte, valueBytes)
	for writer := range writers {
		running.Go(func() {
			var last uint64
			for count := 0; time.Since(began) < time.Duration(seconds)*time.Second; {
				if count%recordsPerKey == 0 {
					last = 0
				}
				subject := fmt.Sprintf("events%d.%x-%d-%d", writer%partitions, began.UnixNano(), writer, count/recordsPerKey)
				ack, err := client.Publish(ctx, subject, value, jetstream.WithExpectLastSequencePerSubject(last))
				// The server rejects a correct condition until it has cleared the subject's previous message. The writer retries.
				var rejection *jetstream.APIError
				if errors.As(err, &rejection) && rejection.ErrorCode == errSubjectInFlight {
					continue
				}
				last = must(ack, err).Sequence
				count++
				total.Add(1)
			}
		})
	}
	running.Wait()
	fmt.Println(float64(total.Load()) / time.Since(began).Seconds())
}
