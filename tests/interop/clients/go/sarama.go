package main

import (
	"context"

	"github.com/IBM/sarama"
)

// A copier transforms what its member of the group gets.
type copier struct {
	*task
	producer sarama.AsyncProducer
}

func copyBySarama(ctx context.Context, t *task) error {
	config := sarama.NewConfig()
	config.Version = sarama.V4_0_0_0
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Transaction.ID = t.name
	config.Net.MaxOpenRequests = 1
	producer, err := sarama.NewAsyncProducer([]string{t.address}, config)
	if err != nil {
		return err
	}
	defer producer.Close()
	group, err := sarama.NewConsumerGroup([]string{t.address}, t.name, config)
	if err != nil {
		return err
	}
	defer group.Close()
	for t.done < records {
		if err := group.Consume(ctx, []string{t.in}, &copier{t, producer}); err != nil {
			return err
		}
	}
	return nil
}

// Setup has nothing to do.
func (*copier) Setup(sarama.ConsumerGroupSession) error { return nil }

// Cleanup has nothing to do.
func (*copier) Cleanup(sarama.ConsumerGroupSession) error { return nil }

// ConsumeClaim ends with the first transaction that is aborted: the group begins again where the last committed one ended.
func (c *copier) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for c.done < records {
		if err := c.producer.BeginTxn(); err != nil {
			return err
		}
		count := min(c.size(), records-c.done)
		for range count {
			select {
			case read := <-claim.Messages():
				result := &sarama.ProducerMessage{Topic: c.out, Key: sarama.ByteEncoder(read.Key)}
				result.Value = sarama.ByteEncoder(transform(read.Value))
				c.producer.Input() <- result
				if err := c.producer.AddMessageToTxn(read, c.name, nil); err != nil {
					return err
				}
			case <-session.Context().Done():
				return c.producer.AbortTxn()
			}
		}
		if !c.commits() {
			c.ended(count, false)
			return c.producer.AbortTxn()
		}
		if err := c.producer.CommitTxn(); err != nil {
			return err
		}
		c.ended(count, true)
	}
	return nil
}
