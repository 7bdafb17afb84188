package main

import (
	"context"
	"fmt"
	"log"
	"strings"
	"time"

	sarama "github.com/Shopify/sarama"
)

// compressByOldSarama writes and reads records with each codec. sarama before 1.45.1 leaves the max timestamp of its batches at -1.
func compressByOldSarama(ctx context.Context, address string) {
	codecs := []sarama.CompressionCodec{
		sarama.CompressionNone, sarama.CompressionGZIP, sarama.CompressionSnappy, sarama.CompressionLZ4, sarama.CompressionZSTD,
	}
	for _, codec := range codecs {
		topic := "old-sarama-" + codec.String()
		createTopic(ctx, address, topic, 1)
		config := sarama.NewConfig()
		config.Version = sarama.V3_3_1_0
		config.Producer.Compression = codec
		config.Producer.Idempotent = true
		config.Producer.RequiredAcks = sarama.WaitForAll
		config.Producer.Return.Successes = true
		config.Net.MaxOpenRequests = 1
		client, err := sarama.NewClient([]string{address}, config)
		check(err)
		expectRecords(ctx, client, topic, sendBatches(client, topic))
		check(client.Close())
	}
	fmt.Printf("%d codecs\n", len(codecs))
}

// sendBatches sends more batches than the broker checks at the start of a connection. Each record has its own timestamp.
func sendBatches(client sarama.Client, topic string) []*sarama.ProducerMessage {
	producer, err := sarama.NewSyncProducerFromClient(client)
	check(err)
	start := time.Now().Add(-time.Minute).Truncate(time.Millisecond)
	var sent []*sarama.ProducerMessage
	for range 40 {
		first := len(sent)
		for range 10 {
			value := sarama.StringEncoder(strings.Repeat(fmt.Sprint("line ", len(sent)), 20))
			at := start.Add(time.Duration(len(sent)) * time.Millisecond)
			sent = append(sent, &sarama.ProducerMessage{Topic: topic, Value: value, Timestamp: at})
		}
		check(producer.SendMessages(sent[first:]))
	}
	check(producer.Close())
	return sent
}

func expectRecords(ctx context.Context, client sarama.Client, topic string, sent []*sarama.ProducerMessage) {
	consumer, err := sarama.NewConsumerFromClient(client)
	check(err)
	partition, err := consumer.ConsumePartition(topic, 0, sarama.OffsetOldest)
	check(err)
	defer partition.AsyncClose()
	for offset, message := range sent {
		select {
		case read := <-partition.Messages():
			if sarama.StringEncoder(read.Value) != message.Value || !read.Timestamp.Equal(message.Timestamp) {
				log.Fatalf("%s: offset %d has %q at %v", topic, offset, read.Value, read.Timestamp)
			}
		case <-ctx.Done():
			log.Fatalf("%s: offset %d has not arrived", topic, offset)
		}
	}
}
