package main

import (
	"context"
	"fmt"
	"log"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const deliverAt = "deliver-at"

// A queue is a topic, and a share group of the same name that reads it from its beginning.
type queue struct {
	ctx           context.Context
	address, name string
	// The client that writes records and changes settings.
	client *kgo.Client
}

// useQueues runs the cases for share groups (KIP-932) at the same time.
func useQueues(ctx context.Context, address string) {
	cases := map[string]func(*queue){
		"acknowledgements": acknowledgeInAllWays,
		"renewal":          renewLock,
		"members":          shareAmongMembers,
		"delay":            delayRecords,
	}
	var running sync.WaitGroup
	for name, run := range cases {
		running.Go(func() {
			q := newQueue(ctx, address, "queue-"+name)
			defer q.client.Close()
			run(q)
			fmt.Println("passed  ", name)
		})
	}
	running.Wait()
}

func acknowledgeInAllWays(q *queue) {
	q.write(kgo.StringRecord("accepted"), kgo.StringRecord("released"), kgo.StringRecord("rejected"))
	member := q.join()
	held := q.receive(member, "accepted#1", "released#1", "rejected#1")
	for i, status := range []kgo.AckStatus{kgo.AckAccept, kgo.AckRelease, kgo.AckReject} {
		held[i].Ack(status)
	}
	check(member.FlushAcks(q.ctx))
	q.receive(member, "released#2")[0].Ack(kgo.AckAccept)
	member.Close()
	q.expectNothingLeft()
}

func renewLock(q *queue) {
	// Long enough for a renewal on a busy machine.
	const lock = 3 * time.Second
	q.set("share.record.lock.duration.ms", fmt.Sprint(lock.Milliseconds()))
	q.write(kgo.StringRecord("slow"))
	member := q.join()
	held := q.receive(member, "slow#1")[0]
	for end := time.Now().Add(lock + lock/6); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		held.Ack(kgo.AckRenew)
		check(member.FlushAcks(q.ctx))
	}
	held.Ack(kgo.AckAccept)
	member.Close()
	q.expectNothingLeft()
}

// shareAmongMembers lets three members read one partition. None acknowledges before all hold records.
func shareAmongMembers(q *queue) {
	const members = 3
	given := make([]*kgo.Record, records)
	for i := range given {
		given[i] = kgo.StringRecord(strconv.Itoa(i))
	}
	q.write(given...)
	polling, stop := context.WithCancel(q.ctx)
	finished := make(chan int64, records)
	var holding, running sync.WaitGroup
	holding.Add(members)
	for range members {
		running.Go(func() {
			member := q.join(kgo.ShareMaxRecords(50), kgo.ShareMaxRecordsStrict())
			defer member.Close()
			awaitOthers := sync.OnceFunc(func() { holding.Done(); holding.Wait() })
			for polling.Err() == nil {
				for _, record := range member.PollFetches(polling).Records() {
					awaitOthers()
					if record.Offset%10 == 0 && record.DeliveryCount() == 1 {
						record.Ack(kgo.AckRelease)
						continue
					}
					record.Ack(kgo.AckAccept)
					finished <- record.Offset
				}
			}
		})
	}
	for seen := map[int64]bool{}; len(seen) < records; {
		select {
		case offset := <-finished:
			if seen[offset] {
				log.Fatalf("offset %d was accepted twice", offset)
			}
			seen[offset] = true
		case <-q.ctx.Done():
			log.Fatalf("only %d records were accepted", len(seen))
		}
	}
	stop()
	running.Wait()
	q.expectNothingLeft()
}

func delayRecords(q *queue) {
	q.set("share.delivery.time.header", deliverAt)
	var given []*kgo.Record
	for _, delay := range []time.Duration{24 * time.Hour, 1500 * time.Millisecond, 500 * time.Millisecond, time.Second, 0} {
		due := fmt.Append(nil, time.Now().Add(delay).UnixMilli())
		given = append(given, &kgo.Record{Value: due, Headers: []kgo.RecordHeader{{Key: deliverAt, Value: due}}})
	}
	q.write(given...)
	member := q.join()
	for missing := len(given) - 1; missing > 0; {
		for _, record := range q.poll(member) {
			due, err := strconv.ParseInt(string(record.Value), 10, 64)
			check(err)
			if early := time.Until(time.UnixMilli(due)); early > 0 {
				log.Fatalf("offset %d is %v early", record.Offset, early)
			}
			record.Ack(kgo.AckAccept)
			missing--
		}
	}
	member.Close()
	q.expectNothingLeft()
}

func newQueue(ctx context.Context, address, name string) *queue {
	createTopic(ctx, address, name, 1)
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.DefaultProduceTopic(name))
	check(err)
	q := &queue{ctx, address, name, client}
	q.set("share.auto.offset.reset", "earliest")
	return q
}

// set changes a setting of the group.
func (q *queue) set(name, value string) {
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: q.name,
		Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
	}}
	response, err := request.RequestWith(q.ctx, q.client)
	check(err)
	check(kerr.ErrorForCode(response.Resources[0].ErrorCode))
}

func (q *queue) write(given ...*kgo.Record) {
	check(q.client.ProduceSync(q.ctx, given...).FirstErr())
}

// join starts a member. The program fails if the broker refuses one of its acknowledgements.
func (q *queue) join(options ...kgo.Opt) *kgo.Client {
	confirmed := kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) { check(results.Error()) })
	member, err := kgo.NewClient(append(options, kgo.SeedBrokers(q.address), kgo.ShareGroup(q.name), kgo.ConsumeTopics(q.name),
		kgo.FetchMaxWait(100*time.Millisecond), confirmed)...)
	check(err)
	return member
}

func (q *queue) poll(member *kgo.Client) []*kgo.Record {
	for {
		fetches := member.PollFetches(q.ctx)
		check(fetches.Err())
		if fetches.NumRecords() > 0 {
			return fetches.Records()
		}
	}
}

// receive returns the records of the next poll, which must be the expected ones, each as VALUE#DELIVERY-COUNT.
func (q *queue) receive(member *kgo.Client, expected ...string) []*kgo.Record {
	held := q.poll(member)
	var found []string
	for _, record := range held {
		found = append(found, fmt.Sprintf("%s#%d", record.Value, record.DeliveryCount()))
	}
	if !slices.Equal(found, expected) {
		log.Fatalf("%s: expected %v, found %v", q.name, expected, found)
	}
	return held
}

// expectNothingLeft writes a record. The lowest available offset is delivered first, so it proves that no earlier one is left.
func (q *queue) expectNothingLeft() {
	q.write(kgo.StringRecord("last"))
	member := q.join()
	defer member.Close()
	q.receive(member, "last#1")
}
