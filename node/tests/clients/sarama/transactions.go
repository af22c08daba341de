package main

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/IBM/sarama"
)

// transact is the driver for ../transactions.py.
func transact(id string) {
	config := sarama.NewConfig()
	config.Producer.Transaction.ID = id
	config.Producer.Return.Successes = true
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Net.MaxOpenRequests = 1
	// The default of three retries within 300 ms does not outlast an election.
	config.Producer.Retry.Max = 100
	producer, err := sarama.NewSyncProducer(servers, config)
	must(err)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		switch words := strings.Fields(lines.Text()); words[0] {
		case "begin":
			err = producer.BeginTxn()
		case "send":
			var sent []*sarama.ProducerMessage
			for _, value := range words[1:] {
				sent = append(sent, &sarama.ProducerMessage{Topic: topic, Key: sarama.StringEncoder(value), Value: sarama.StringEncoder(value)})
			}
			err = producer.SendMessages(sent)
		case "offset":
			offset, _ := strconv.ParseInt(words[1], 10, 64)
			err = producer.AddOffsetsToTxn(map[string][]*sarama.PartitionOffsetMetadata{topic: {{Offset: offset, LeaderEpoch: -1}}}, topic)
		case "commit":
			err = producer.CommitTxn()
		case "abort":
			err = producer.AbortTxn()
		}
		if err != nil {
			fmt.Println("error", err)
		} else {
			fmt.Println("ok")
		}
	}
}
