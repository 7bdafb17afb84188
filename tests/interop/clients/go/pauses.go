package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// reportProgress writes and reads with franz-go, and prints each success. tests/system/failover/pause_table/clients.rs describes the
// arguments and the output.
func reportProgress(arguments []string) {
	topic := arguments[1]
	partitions, err := strconv.Atoi(arguments[2])
	check(err)
	interval, err := time.ParseDuration(arguments[3] + "ms")
	check(err)
	connect := func(options ...kgo.Opt) *kgo.Client {
		options = append(options, kgo.SeedBrokers(strings.Split(arguments[0], ",")...))
		if arguments[4] == "tuned" {
			options = append(options, kgo.RequestTimeoutOverhead(time.Second), kgo.DialTimeout(time.Second), kgo.MetadataMinAge(250*time.Millisecond))
		}
		client, err := kgo.NewClient(options...)
		check(err)
		return client
	}
	go writeNumbers(connect(kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner())), partitions, interval)
	go readNumbers(connect(kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic)))
	_, err = io.Copy(io.Discard, os.Stdin)
	check(err)
}

func writeNumbers(client *kgo.Client, partitions int, interval time.Duration) {
	acknowledged := func(record *kgo.Record, err error) {
		if err != nil {
			fmt.Println("error", err)
			return
		}
		fmt.Println("write", record.Partition, string(record.Value))
	}
	for number := 0; ; number++ {
		for partition := range int32(partitions) {
			client.Produce(context.Background(), &kgo.Record{Partition: partition, Value: []byte(strconv.Itoa(number))}, acknowledged)
		}
		time.Sleep(interval)
	}
}

func readNumbers(client *kgo.Client) {
	for {
		fetches := client.PollFetches(context.Background())
		fetches.EachError(func(_ string, _ int32, err error) { fmt.Println("error", err) })
		fetches.EachRecord(func(record *kgo.Record) { fmt.Println("read", record.Partition, string(record.Value), record.Offset) })
	}
}
