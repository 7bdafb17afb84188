package main

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// What franz-go wants to be told before it uses the consumer protocol.
const optIn = "opt_in_kafka_next_gen_balancer_beta"

// A sighting is a record that a member read.
type sighting struct{ member, topic, value string }

// share lets members of the consumer protocol (KIP-848) read topics that a regular expression names: one comes and leaves, and a topic
// comes to be.
func share(ctx context.Context, address string) {
	const group, first, later = "members", "members-first", "members-later"
	seen := make(chan sighting, records)
	createTopic(ctx, address, first, 4)
	one := join(ctx, address, group, "one", seen)
	defer one.Close()
	write(ctx, address, first, "alone")
	awaitSightings(seen, "alone", func(s sighting) bool { return s.member == "one" })

	another := join(ctx, address, group, "another", seen)
	for readers := map[string]bool{}; len(readers) < 2; {
		// Which of them reads a record depends on when the partitions are handed over.
		write(ctx, address, first, "again")
		awaitSightings(seen, "again", func(s sighting) bool { readers[s.member] = true; return true })
	}
	check(another.LeaveGroupContext(ctx))
	another.Close()

	createTopic(ctx, address, later, 1)
	write(ctx, address, later, "later")
	awaitSightings(seen, "later", func(s sighting) bool { return s.member == "one" && s.topic == later })

	request := kmsg.NewPtrConsumerGroupDescribeRequest()
	request.Groups = []string{group}
	response, err := request.RequestWith(ctx, one)
	check(err)
	described := response.Groups[0]
	check(kerr.ErrorForCode(described.ErrorCode))
	if described.State != "Stable" || len(described.Members) != 1 {
		check(fmt.Errorf("the group is %s with %d members", described.State, len(described.Members)))
	}
	fmt.Println("shared by members of the consumer protocol")
}

func join(ctx context.Context, address, group, name string, seen chan<- sighting) *kgo.Client {
	//nolint:staticcheck // The library asks for a plain text as the key.
	opted := context.WithValue(ctx, optIn, true)
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.WithContext(opted), kgo.ConsumerGroup(group),
		kgo.ConsumeTopics("^members-.*"), kgo.ConsumeRegex(), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	check(err)
	go func() {
		for {
			fetches := client.PollFetches(ctx)
			if fetches.IsClientClosed() || ctx.Err() != nil {
				return
			}
			fetches.EachRecord(func(r *kgo.Record) { seen <- sighting{name, r.Topic, string(r.Value)} })
		}
	}()
	return client
}

// write gives each partition some records with this value.
func write(ctx context.Context, address, topic, value string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	check(err)
	defer client.Close()
	for range batch {
		client.Produce(ctx, &kgo.Record{Topic: topic, Value: []byte(value)}, nil)
	}
	check(client.Flush(ctx))
}

// awaitSightings waits until all records of a write were read; it fails when one of them is not as it should be.
func awaitSightings(seen <-chan sighting, value string, isRight func(sighting) bool) {
	for count := 0; count < batch; {
		found := <-seen
		if found.value != value {
			continue
		}
		if !isRight(found) {
			check(fmt.Errorf("%s read %s of %s", found.member, found.value, found.topic))
		}
		count++
	}
}
