package main

import (
	"context"
	"fmt"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	servers    = kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA"), ",")...)
	topic      = os.Getenv("TOPIC")
	value      = os.Getenv("VALUE")
	partitions = number("PARTITIONS")
	replicas   = number("REPLICAS")
	records    = number("RECORDS")
	codecs     = map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
)

func number(name string) int {
	number, err := strconv.Atoi(os.Getenv(name))
	must(err)
	return number
}

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, servers)...)
	must(err)
	return client
}

func show(kind string, record *kgo.Record) {
	var headers []string
	for _, header := range record.Headers {
		headers = append(headers, fmt.Sprintf("%s=%s", header.Key, header.Value))
	}
	fmt.Println(kind, record.Partition, record.Offset, string(record.Key), strings.Join(headers, ","), string(record.Value))
}

func produce(kind, codec string, idempotent bool) {
	options := []kgo.Opt{kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(codecs[codec])}
	if !idempotent {
		options = append(options, kgo.DisableIdempotentWrite())
	}
	client := connect(options...)
	defer client.Close()
	var sent []*kgo.Record
	for number := range records {
		sent = append(sent, &kgo.Record{
			Key:   []byte(strconv.Itoa(number)),
			Value: []byte(value + strconv.Itoa(number)),
			Headers: []kgo.RecordHeader{
				{Key: "codec", Value: []byte(codec)}, {Key: "idempotent", Value: []byte(strconv.FormatBool(idempotent))},
			},
		})
	}
	for _, result := range client.ProduceSync(context.Background(), sent...) {
		must(result.Err)
		show(kind, result.Record)
	}
}

func consume(admin *kadm.Client) {
	first, err := admin.ListStartOffsets(context.Background(), topic)
	must(err)
	last, err := admin.ListEndOffsets(context.Background(), topic)
	must(err)
	first.Each(func(place kadm.ListedOffset) { fmt.Println("first", place.Partition, place.Offset) })
	starts, ends := map[int32]kgo.Offset{}, map[int32]int64{}
	last.Each(func(place kadm.ListedOffset) {
		fmt.Println("last", place.Partition, place.Offset)
		ends[place.Partition] = place.Offset
		starts[place.Partition] = kgo.NewOffset().AtStart()
	})
	isolation := kgo.ReadUncommitted()
	if os.Getenv("ISOLATION") == "read_committed" {
		isolation = kgo.ReadCommitted()
	}
	// The client does not report its position. Control records show that it has reached the end.
	client := connect(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: starts}), kgo.KeepControlRecords(), kgo.FetchIsolationLevel(isolation))
	defer client.Close()
	for len(ends) > 0 {
		fetches := client.PollFetches(context.Background())
		must(fetches.Err())
		fetches.EachRecord(func(record *kgo.Record) {
			if !record.Attrs.IsControl() {
				show("read", record)
			}
			if record.Offset+1 == ends[record.Partition] {
				delete(ends, record.Partition)
			}
		})
	}
}

// Shows the records that have come, and counts them.
func poll(kind string, client *kgo.Client) int {
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	fetches := client.PollFetches(ctx)
	if err := fetches.Err(); err != nil && ctx.Err() == nil {
		must(err)
	}
	fetches.EachRecord(func(record *kgo.Record) { show(kind, record) })
	return fetches.NumRecords()
}

type member struct {
	*kgo.Client
	lock  sync.Mutex
	share map[int32]bool
}

func join() *member {
	member := &member{share: map[int32]bool{}}
	change := func(has bool) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(_ context.Context, _ *kgo.Client, changed map[string][]int32) {
			member.lock.Lock()
			defer member.lock.Unlock()
			for _, partition := range changed[topic] {
				if has {
					member.share[partition] = true
				} else {
					delete(member.share, partition)
				}
			}
		}
	}
	member.Client = connect(
		kgo.ConsumerGroup(topic+"-group"), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.SessionTimeout(6*time.Second), kgo.HeartbeatInterval(500*time.Millisecond),
		kgo.OnPartitionsAssigned(change(true)), kgo.OnPartitionsRevoked(change(false)), kgo.OnPartitionsLost(change(false)),
	)
	return member
}

func (member *member) partitions() []string {
	member.lock.Lock()
	defer member.lock.Unlock()
	var partitions []string
	for partition := range member.share {
		partitions = append(partitions, strconv.Itoa(int(partition)))
	}
	return partitions
}

func readAsGroup(count int) {
	one := join()
	for count > 0 {
		count -= poll("grouped", one.Client)
	}
	must(one.CommitUncommittedOffsets(context.Background()))
	two := join()
	for len(one.partitions()) != partitions/2 || len(two.partitions()) != partitions/2 {
		poll("grouped", one.Client)
		poll("grouped", two.Client)
	}
	fmt.Println("shared", strings.Join(one.partitions(), ","), strings.Join(two.partitions(), ","))
	one.Close()
	two.Close()

	produce("later", "none", true)
	next := join()
	for count = records; count > 0; {
		count -= poll("resumed", next.Client)
	}
	next.Close()
}

func main() {
	if id := os.Getenv("TRANSACTIONAL_ID"); id != "" {
		transact(id)
		return
	}
	if group := os.Getenv("GROUP"); group != "" {
		readUntilInputEnds(group)
		return
	}
	build, _ := debug.ReadBuildInfo()
	for _, module := range build.Deps {
		if module.Path == "github.com/twmb/franz-go" {
			fmt.Println("version", module.Version)
		}
	}
	client := connect()
	defer client.Close()
	admin := kadm.NewClient(client)
	if os.Getenv("READ_ONLY") != "" {
		consume(admin)
		return
	}
	created, err := admin.CreateTopics(context.Background(), int32(partitions), int16(replicas), nil, topic, topic+"-deleted")
	must(err)
	must(created.Error())
	all := strings.Fields(os.Getenv("CODECS"))
	for _, codec := range all {
		produce("sent", codec, false)
		produce("sent", codec, true)
	}
	consume(admin)

	_, err = admin.DeleteTopic(context.Background(), topic+"-deleted")
	must(err)
	_, err = admin.DeleteTopic(context.Background(), topic+"-deleted")
	if known, ok := err.(*kerr.Error); ok {
		fmt.Println("unknown", known.Message)
	}

	readAsGroup(len(all) * 2 * records)
}
