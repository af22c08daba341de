package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

var (
	servers    = strings.Split(os.Getenv("KAFKA"), ",")
	topic      = os.Getenv("TOPIC")
	value      = os.Getenv("VALUE")
	partitions = number("PARTITIONS")
	replicas   = number("REPLICAS")
	records    = number("RECORDS")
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

func show(kind string, partition int32, offset int64, key, headers, value string) {
	fmt.Println(kind, partition, offset, key, headers, value)
}

func produce(kind, codec string, idempotent bool) {
	config := sarama.NewConfig()
	must(config.Producer.Compression.UnmarshalText([]byte(codec)))
	config.Producer.Return.Successes = true
	if idempotent {
		// The client demands these.
		config.Producer.Idempotent = true
		config.Producer.RequiredAcks = sarama.WaitForAll
		config.Net.MaxOpenRequests = 1
	}
	producer, err := sarama.NewSyncProducer(servers, config)
	must(err)
	var sent []*sarama.ProducerMessage
	for number := range records {
		sent = append(sent, &sarama.ProducerMessage{
			Topic: topic,
			Key:   sarama.StringEncoder(strconv.Itoa(number)),
			Value: sarama.StringEncoder(value + strconv.Itoa(number)),
			Headers: []sarama.RecordHeader{
				{Key: []byte("codec"), Value: []byte(codec)},
				{Key: []byte("idempotent"), Value: []byte(strconv.FormatBool(idempotent))},
			},
		})
	}
	must(producer.SendMessages(sent))
	headers := fmt.Sprintf("codec=%s,idempotent=%t", codec, idempotent)
	for number, message := range sent {
		show(kind, message.Partition, message.Offset, strconv.Itoa(number), headers, value+strconv.Itoa(number))
	}
	must(producer.Close())
}

func showRead(kind string, message *sarama.ConsumerMessage) {
	var headers []string
	for _, header := range message.Headers {
		headers = append(headers, fmt.Sprintf("%s=%s", header.Key, header.Value))
	}
	show(kind, message.Partition, message.Offset, string(message.Key), strings.Join(headers, ","), string(message.Value))
}

func consume() {
	config := sarama.NewConfig()
	if os.Getenv("ISOLATION") == "read_committed" {
		config.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	client, err := sarama.NewClient(servers, config)
	must(err)
	defer client.Close()
	consumer, err := sarama.NewConsumerFromClient(client)
	must(err)
	for partition := range int32(partitions) {
		first, err := client.GetOffset(topic, partition, sarama.OffsetOldest)
		must(err)
		last, err := client.GetOffset(topic, partition, sarama.OffsetNewest)
		must(err)
		fmt.Println("first", partition, first)
		fmt.Println("last", partition, last)
		messages, err := consumer.ConsumePartition(topic, partition, sarama.OffsetOldest)
		must(err)
		for next, fetched := first, first; next < last; {
			select {
			case message := <-messages.Messages():
				showRead("read", message)
				next = message.Offset + 1
			case <-time.After(200 * time.Millisecond):
				// The client's position is private. It moves before the records are delivered, so it counts one interval later.
				next, fetched = fetched, reflect.ValueOf(messages).Elem().FieldByName("offset").Int()
			}
		}
		must(messages.Close())
	}
}

// A member of a group. The client calls Setup with the member's partitions, and ConsumeClaim for each of them.
type member struct {
	sarama.ConsumerGroup
	kind  string
	lock  sync.Mutex
	share []int32
	count int
}

func (member *member) Setup(session sarama.ConsumerGroupSession) error {
	member.lock.Lock()
	defer member.lock.Unlock()
	member.share = session.Claims()[topic]
	return nil
}

func (member *member) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (member *member) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		member.lock.Lock()
		showRead(member.kind, message)
		session.MarkMessage(message, "")
		member.count++
		member.lock.Unlock()
	}
	return nil
}

func join(kind string) *member {
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Group.Session.Timeout = 6 * time.Second
	config.Consumer.Group.Heartbeat.Interval = 500 * time.Millisecond
	group, err := sarama.NewConsumerGroup(servers, topic+"-group", config)
	must(err)
	member := &member{ConsumerGroup: group, kind: kind}
	go func() {
		// Returns at each rebalance.
		for !errors.Is(err, sarama.ErrClosedConsumerGroup) {
			err = group.Consume(context.Background(), []string{topic}, member)
		}
	}()
	return member
}

// Waits until the member has read so many records, and has so many partitions.
func (member *member) wait(count, partitions int) {
	for ; ; time.Sleep(50 * time.Millisecond) {
		member.lock.Lock()
		done := member.count >= count && len(member.share) == partitions
		member.lock.Unlock()
		if done {
			return
		}
	}
}

func readAsGroup(count int) {
	one := join("grouped")
	one.wait(count, partitions)
	two := join("grouped")
	one.wait(count, partitions/2)
	two.wait(0, partitions/2)
	fmt.Println("shared", strings.Trim(strings.Join(strings.Fields(fmt.Sprint(one.share)), ","), "[]"),
		strings.Trim(strings.Join(strings.Fields(fmt.Sprint(two.share)), ","), "[]"))
	// Members commit what they have read when they leave.
	must(one.Close())
	must(two.Close())

	produce("later", "none", true)
	next := join("resumed")
	next.wait(records, partitions)
	must(next.Close())
}

func main() {
	if id := os.Getenv("TRANSACTIONAL_ID"); id != "" {
		transact(id)
		return
	}
	if os.Getenv("READ_ONLY") != "" {
		consume()
		return
	}
	build, _ := debug.ReadBuildInfo()
	for _, module := range build.Deps {
		if module.Path == "github.com/IBM/sarama" {
			fmt.Println("version", module.Version)
		}
	}
	admin, err := sarama.NewClusterAdmin(servers, sarama.NewConfig())
	must(err)
	detail := &sarama.TopicDetail{NumPartitions: int32(partitions), ReplicationFactor: int16(replicas)}
	must(admin.CreateTopic(topic, detail, false))
	must(admin.CreateTopic(topic+"-deleted", detail, false))
	codecs := strings.Fields(os.Getenv("CODECS"))
	for _, codec := range codecs {
		produce("sent", codec, false)
		produce("sent", codec, true)
	}
	consume()

	must(admin.DeleteTopic(topic + "-deleted"))
	if errors.Is(admin.DeleteTopic(topic+"-deleted"), sarama.ErrUnknownTopicOrPartition) {
		fmt.Println("unknown", "ErrUnknownTopicOrPartition")
	}
	must(admin.Close())

	readAsGroup(len(codecs) * 2 * records)
}
