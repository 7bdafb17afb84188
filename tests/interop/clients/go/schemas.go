package main

import (
	"context"
	"errors"
	"log"

	"github.com/twmb/franz-go/pkg/sr"
)

// manageSchemas uses franz-go's client of a schema registry.
func manageSchemas(ctx context.Context, url string) {
	expect := func(isRight bool, found any) {
		if !isRight {
			log.Panicf("unexpected: %+v", found)
		}
	}
	client, err := sr.NewClient(sr.URLs(url))
	check(err)
	item, err := client.CreateSchema(ctx, "shop/item.proto", sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; message Item {}`})
	check(err)
	order := sr.Schema{
		Type:       sr.TypeProtobuf,
		Schema:     `syntax = "proto3"; import "item.proto"; message Order { Item item = 1; }`,
		References: []sr.SchemaReference{{Name: "item.proto", Subject: item.Subject, Version: item.Version}},
	}
	created, err := client.CreateSchema(ctx, "orders-value", order)
	check(err)
	found, err := client.LookupSchema(ctx, "orders-value", order)
	check(err)
	expect(found.ID == created.ID && found.Version == 1 && len(found.References) == 1, found)
	users, err := client.SchemaReferences(ctx, item.Subject, 1)
	check(err)
	expect(len(users) == 1 && users[0].Subject == "orders-value", users)

	check(client.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatFull}, "orders-value")[0].Err)
	levels := client.Compatibility(ctx, "orders-value")
	expect(levels[0].Level == sr.CompatFull, levels)
	other := sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; message Order { int32 item = 1; }`}
	tested, err := client.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), "orders-value", -1, other)
	check(err)
	expect(!tested.Is && len(tested.Messages) == 1, tested)
	var refusal *sr.ResponseError
	_, err = client.CreateSchema(ctx, "orders-value", other)
	expect(errors.As(err, &refusal) && refusal.StatusCode == 409, err)

	check(client.SetMode(ctx, sr.ModeImport, "imported")[0].Err)
	imported, err := client.CreateSchemaWithIDAndVersion(ctx, "imported", sr.Schema{Schema: `"int"`}, 100, 3)
	check(err)
	expect(imported.ID == 100 && imported.Version == 3, imported)
	for _, how := range []sr.DeleteHow{sr.SoftDelete, sr.HardDelete} {
		_, err = client.DeleteSubject(ctx, "orders-value", how)
		check(err)
	}
	all, err := client.AllSchemas(ctx)
	check(err)
	expect(len(all) == 2, all)
}
