package client_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/client"
)

func ExampleDial() {
	_, address, stop := startKcoord() // with `kcoord dev`, the address is 127.0.0.1:9094
	defer stop()
	ctx := context.Background()

	conn, err := client.Dial(address, client.Credentials{})
	check(err)
	defer conn.Close()
	listed, err := adminpb.NewGroupsClient(conn).ListGroups(ctx, &adminpb.ListGroupsRequest{})
	check(err)
	fmt.Println(len(listed.GetGroups()), "groups")

	_, err = adminpb.NewOffsetsClient(conn).ListOffsets(ctx, &adminpb.ListOffsetsRequest{Group: "billing"})
	fmt.Println(status.Code(err))
	// Output:
	// 0 groups
	// NotFound
}

// Copy a record exactly once. After the consumer has left its group, the same commit is refused.
func ExampleTransactions_SendOffsets() {
	broker, address, stop := startKcoord() // like `kcoord dev`, with records in the topic "in"
	defer stop()
	ctx := context.Background()

	conn, err := client.Dial(address, client.Credentials{})
	check(err)
	defer conn.Close()
	transactions := client.NewTransactions(conn)
	producer, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.TransactionalID("billing-1"))
	check(err)
	defer producer.Close()
	consumer, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("in"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll())
	check(err)

	fetches := consumer.PollRecords(ctx, 1)
	check(fetches.Err())
	member, err := client.MetadataOf(consumer) // before a rebalance is allowed
	check(err)
	offsets := consumer.UncommittedOffsets()

	copyRecord := func() error {
		check(producer.BeginTransaction())
		err := producer.ProduceSync(ctx, &kgo.Record{Topic: "out", Value: fetches.Records()[0].Value}).FirstErr()
		if err == nil {
			err = transactions.SendOffsets(ctx, producer, member, offsets)
		}
		return errors.Join(err, producer.EndTransaction(ctx, kgo.TransactionEndTry(err == nil)))
	}
	fmt.Println("committed:", copyRecord() == nil)

	consumer.CloseAllowingRebalance()
	fmt.Println("refused after leaving:", errors.Is(copyRecord(), kerr.UnknownMemberID))
	// Output:
	// committed: true
	// refused after leaving: true
}
