package main

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
)

func copyByFranz(ctx context.Context, t *task) error {
	session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(t.address), kgo.TransactionalID(t.name),
		kgo.ConsumerGroup(t.name), kgo.ConsumeTopics(t.in), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.RequireStableFetchOffsets(),
		kgo.DefaultProduceTopic(t.out))
	if err != nil {
		return err
	}
	defer session.Close()
	for t.done < records {
		fetches := session.PollRecords(ctx, t.size())
		if err := fetches.Err(); err != nil {
			return err
		}
		if err := session.Begin(); err != nil {
			return err
		}
		read := fetches.Records()
		for _, record := range read {
			session.Produce(ctx, &kgo.Record{Key: record.Key, Value: transform(record.Value)}, nil)
		}
		isCommitted, err := session.End(ctx, kgo.TransactionEndTry(t.commits()))
		if err != nil {
			return err
		}
		t.ended(len(read), isCommitted)
	}
	return nil
}
