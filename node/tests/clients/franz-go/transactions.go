package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// transact is the driver for ../transactions.py.
func transact(id string) {
	client := connect(kgo.TransactionalID(id), kgo.DefaultProduceTopic(topic))
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var err error
		switch words := strings.Fields(lines.Text()); words[0] {
		case "begin":
			err = client.BeginTransaction()
		case "send":
			var sent []*kgo.Record
			for _, value := range words[1:] {
				sent = append(sent, kgo.KeyStringRecord(value, value))
			}
			err = client.ProduceSync(context.Background(), sent...).FirstErr()
		case "commit", "abort":
			err = client.EndTransaction(context.Background(), words[0] == "commit")
		}
		if err != nil {
			fmt.Println("error", err)
		} else {
			fmt.Println("ok")
		}
	}
}
