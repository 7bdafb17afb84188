package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// logIn uses a broker as each of the users that tests/interop/clients/security.rs tells of.
func logIn(ctx context.Context) {
	folder := os.Getenv("KLAMM_TEST_FOLDER")
	authority, err := os.ReadFile(filepath.Join(folder, "authority.pem"))
	check(err)
	token, err := os.ReadFile(filepath.Join(folder, "token"))
	check(err)
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(authority)
	alice := scram.Auth{User: "alice", Pass: "alice-secret"}
	for name, mechanism := range map[string]sasl.Mechanism{
		"plain":     plain.Auth{User: "carol", Pass: "carol-secret"}.AsMechanism(),
		"scram-256": alice.AsSha256Mechanism(),
		"scram-512": alice.AsSha512Mechanism(),
		"oauth":     oauth.Auth{Token: string(token)}.AsMechanism(),
	} {
		config := &tls.Config{RootCAs: trusted}
		use(ctx, name, "KLAMM_TEST_SASL_SSL", kgo.DialTLSConfig(config), kgo.SASL(mechanism))
	}
	own := filepath.Join(folder, "client.pem")
	certificate, err := tls.LoadX509KeyPair(own, own)
	check(err)
	config := &tls.Config{RootCAs: trusted, Certificates: []tls.Certificate{certificate}}
	use(ctx, "certificate", "KLAMM_TEST_SSL", kgo.DialTLSConfig(config))
}

// use creates a topic, writes to it and reads from it.
func use(ctx context.Context, name, listener string, options ...kgo.Opt) {
	options = append(options, kgo.SeedBrokers(os.Getenv(listener)), kgo.ConsumeTopics(name))
	client, err := kgo.NewClient(options...)
	check(err)
	defer client.Close()
	request := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, 1, 1
	request.Topics = append(request.Topics, topic)
	_, err = request.RequestWith(ctx, client)
	check(err)
	value := strings.Repeat("x", 300000)
	check(client.ProduceSync(ctx, &kgo.Record{Topic: name, Value: []byte(value)}).FirstErr())
	fetches := client.PollRecords(ctx, 1)
	check(fetches.Err())
	if read := fetches.Records(); len(read) != 1 || string(read[0].Value) != value {
		check(fmt.Errorf("%s read something else", name))
	}
	fmt.Println(name)
}
