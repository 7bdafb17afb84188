// Command exactlyonce consumes, transforms and produces in transactions, as `exactly_once.py` does, by one of the Go clients.
//
// Some transactions are aborted, and what they read is read again. Each record is in the result once, in the order of its key.
package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"reflect"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	records = 2000
	keys    = 7
	batch   = 300
	// What no record says: behind it there is nothing.
	end = "end"
)

// A task is what a client has to do.
type task struct {
	address, name, in, out string
	chance                 *rand.Rand
	done, aborted          int
}

// size says how many records the next transaction may read.
func (t *task) size() int { return 1 + t.chance.IntN(batch) }

// commits says whether the next transaction is to be committed.
func (t *task) commits() bool { return t.chance.IntN(3) != 0 }

// ended takes note of a transaction.
func (t *task) ended(count int, isCommitted bool) {
	if isCommitted {
		t.done += count
	} else {
		t.aborted++
	}
}

func transform(value []byte) []byte { return append([]byte("result of "), value...) }

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	clients := map[string]func(context.Context, *task) error{"franz-go": copyByFranz, "sarama": copyBySarama}
	if os.Args[1] == "pauses" {
		reportProgress(os.Args[2:])
		return
	}
	if os.Args[1] == "switch" {
		runRoles()
		return
	}
	address, name := os.Args[1], os.Args[2]
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if name == "logins" {
		logIn(ctx)
		return
	}
	if name == "schemas" {
		manageSchemas(ctx, address)
		return
	}
	if name == "members" {
		share(ctx, address)
		return
	}
	if name == "old-sarama" {
		compressByOldSarama(ctx, address)
		return
	}
	if name == "queues" {
		useQueues(ctx, address)
		return
	}
	t := &task{address: address, name: name, in: name + "-in", out: name + "-out", chance: rand.New(rand.NewPCG(7, 7))}
	expected := map[string][]string{}
	given := make([]*kgo.Record, records)
	for i := range given {
		key, value := fmt.Sprintf("key %d", i%keys), fmt.Sprint(i)
		given[i] = &kgo.Record{Topic: t.in, Key: []byte(key), Value: []byte(value)}
		expected[key] = append(expected[key], string(transform([]byte(value))))
	}
	createTopic(ctx, address, t.in, 1)
	createTopic(ctx, address, t.out, 1)
	produce(ctx, t, given)
	check(clients[name](ctx, t))
	if t.done != records || t.aborted == 0 {
		log.Fatalf("%d records are done, %d transactions aborted", t.done, t.aborted)
	}
	produce(ctx, t, []*kgo.Record{{Topic: t.out, Value: []byte(end)}})
	if found := results(ctx, t); !reflect.DeepEqual(found, expected) {
		log.Fatalf("the results are %v", found)
	}
	fmt.Printf("%d records, %d transactions aborted\n", t.done, t.aborted)
}

// createTopic makes a topic, which must not be there yet.
func createTopic(ctx context.Context, address, name string, partitions int32) {
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	check(err)
	defer client.Close()
	request := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, partitions, 1
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(ctx, client)
	check(err)
	check(kerr.ErrorForCode(response.Topics[0].ErrorCode))
}

func produce(ctx context.Context, t *task, given []*kgo.Record) {
	client, err := kgo.NewClient(kgo.SeedBrokers(t.address))
	check(err)
	defer client.Close()
	check(client.ProduceSync(ctx, given...).FirstErr())
}

// results gives the values that a reader of committed records finds, by key.
func results(ctx context.Context, t *task) map[string][]string {
	client, err := kgo.NewClient(kgo.SeedBrokers(t.address), kgo.ConsumeTopics(t.out),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	check(err)
	defer client.Close()
	found := map[string][]string{}
	for {
		fetches := client.PollFetches(ctx)
		check(fetches.Err())
		for _, record := range fetches.Records() {
			if string(record.Value) == end {
				return found
			}
			found[string(record.Key)] = append(found[string(record.Key)], string(record.Value))
		}
	}
}
