package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A switcher is a client of franz-go that moves to a mirror.
type switcher struct{ role, name, servers, topic string }

// runRoles starts a client for each line of standard input. tests/interop/mirror/clients.rs describes the roles and the output.
func runRoles() {
	finish := map[string]context.CancelFunc{}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Fields(input.Text())
		if words[0] == "finish" {
			finish[words[1]]()
			continue
		}
		running, cancel := context.WithCancel(context.Background())
		finish[words[1]] = cancel
		go switcher{words[0], words[1], words[2], words[3]}.run(running)
	}
}

func (s switcher) run(running context.Context) {
	roles := map[string]func(context.Context) error{
		"classic": s.consume, "consumer": s.consume, "tail": s.consume, "idempotent": s.produce, "idle": s.transact, "open": s.transact,
	}
	if err := roles[s.role](running); err != nil {
		fmt.Println(s.name, "ended", err)
		return
	}
	fmt.Println(s.name, "ended", "")
}

func (s switcher) connect(options ...kgo.Opt) *kgo.Client {
	logger := kgo.BasicLogger(os.Stderr, kgo.LogLevelInfo, func() string { return s.name + " " })
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(s.servers, ",")...), kgo.DefaultProduceTopic(s.topic),
		kgo.WithLogger(logger))...)
	check(err)
	return client
}

// OnBrokerWrite reports a fetch, which shows that the consumer has a position.
func (s switcher) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.Fetch.Int16() {
		fmt.Println(s.name, "ready", "")
	}
}

func (s switcher) consume(running context.Context) error {
	options := []kgo.Opt{kgo.ConsumeTopics(s.topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())}
	if s.role == "tail" {
		options = append(options, kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd()), kgo.WithHooks(s))
	} else {
		options = append(options, kgo.ConsumerGroup(s.name), kgo.AutoCommitInterval(200*time.Millisecond))
	}
	if s.role == "consumer" {
		//nolint:staticcheck // The library asks for a plain text as the key.
		options = append(options, kgo.WithContext(context.WithValue(context.Background(), optIn, true)))
	}
	client := s.connect(options...)
	defer client.Close()
	for {
		fetches := client.PollFetches(running)
		fetches.EachRecord(func(record *kgo.Record) { fmt.Println(s.name, "read", string(record.Value)) })
		if running.Err() != nil {
			return client.CommitUncommittedOffsets(context.Background())
		}
		for _, failed := range fetches.Errors() {
			// The library reports a lost membership, and joins again by itself.
			if _, isSession := errors.AsType[*kgo.ErrGroupSession](failed.Err); !isSession {
				return failed.Err
			}
		}
	}
}

func (s switcher) produce(running context.Context) error {
	client := s.connect()
	defer client.Close()
	for number := 0; running.Err() == nil; number++ {
		client.Produce(context.Background(), kgo.StringRecord(strconv.Itoa(number)), func(_ *kgo.Record, err error) {
			if err != nil {
				fmt.Println(s.name, "ended", err)
				return
			}
			fmt.Println(s.name, "wrote", number)
		})
		time.Sleep(50 * time.Millisecond)
	}
	return client.Flush(context.Background())
}

func (s switcher) transact(running context.Context) error {
	client := s.connect(kgo.TransactionalID(s.name), kgo.TransactionTimeout(10*time.Minute))
	defer client.Close()
	ctx := context.Background()
	send := func(value string) error { return client.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr() }
	check(client.BeginTransaction())
	check(send("0"))
	check(client.EndTransaction(ctx, kgo.TryCommit))
	check(client.BeginTransaction())
	if s.role == "open" {
		check(send("1"))
	}
	fmt.Println(s.name, "ready", "")
	<-running.Done()
	if err := send("2"); err != nil {
		return err
	}
	return client.EndTransaction(ctx, kgo.TryCommit)
}
