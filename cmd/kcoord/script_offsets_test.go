package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/kcoord/kcoord/test/helpers/freeport"
)

// Commands of scripts for offsets:
//
//	topic NAME PARTITIONS RECORDS     create a topic with this number of records in each partition. Their times
//	                                  are one second apart, from 2026-09-01 on
//	! topic NAME                      delete a topic
//	produce TOPIC PARTITIONS RECORDS  write more such records to the first partitions
//	offsets GROUP TOPIC P=OFFSET…     commit offsets
//	member GROUP TOPIC                join a consumer to the group, until the script ends or calls leave
//	leave                             stop the latest of these consumers
//	broker [CLUSTER [direct]]         start a broker with its own coordinator at $BROKER. It advertises $FRONT,
//	                                  a free port for kcoord, or with "direct" its own address. With "hide-txns", it
//	                                  denies Describe on transactional ids. With "lose-txns", it lists none
//	hide-days                         replace each LAG-TIME of several days in stdout with "days"

var lagDays = regexp.MustCompile(`(?m)\d+d\d\dh\b`)

func hideDays(ts *testscript.TestScript, _ bool, _ []string) {
	fmt.Fprint(ts.Stdout(), lagDays.ReplaceAllStringFunc(ts.ReadFile("stdout"), func(s string) string { return fmt.Sprintf("%*s", len(s), "days") }))
}

// scriptClient returns a Kafka client that always connects to $KAFKA, even if the server there advertises another address.
func scriptClient(ts *testscript.TestScript, opts ...kgo.Opt) *kgo.Client {
	at := ts.Getenv("KAFKA")
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(at), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, network, at)
		}))...)
	ts.Check(err)
	return c
}

func parseNumber(ts *testscript.TestScript, s string) int64 {
	n, err := strconv.ParseInt(s, 10, 64)
	ts.Check(err)
	return n
}

func createTopic(ts *testscript.TestScript, isDeletion bool, args []string) {
	c := scriptClient(ts)
	defer c.Close()
	if isDeletion {
		_, err := kadm.NewClient(c).DeleteTopic(context.Background(), args[0])
		ts.Check(err)
		return
	}
	partitions := int32(parseNumber(ts, args[1]))
	_, err := kadm.NewClient(c).CreateTopic(context.Background(), partitions, 1, nil, args[0])
	ts.Check(err)
	produce(ts, false, args)
}

// produce has the arguments TOPIC PARTITIONS RECORDS [recent]. Without the last one, the timestamps are fixed.
func produce(ts *testscript.TestScript, _ bool, args []string) {
	c := scriptClient(ts)
	defer c.Close()
	partitions := int32(parseNumber(ts, args[1]))
	var records []*kgo.Record
	for i := range parseNumber(ts, args[2]) {
		at := time.Date(2026, 9, 1, 0, 0, int(i), 0, time.UTC)
		if args[len(args)-1] == "recent" {
			at = time.Now().Add(-3 * time.Second)
		}
		for p := range partitions {
			records = append(records, &kgo.Record{Topic: args[0], Partition: p, Value: []byte("v"), Timestamp: at})
		}
	}
	ts.Check(c.ProduceSync(context.Background(), records...).FirstErr())
}

func commitOffsets(ts *testscript.TestScript, _ bool, args []string) {
	c := scriptClient(ts)
	defer c.Close()
	offsets := kadm.Offsets{}
	for _, word := range args[2:] {
		p, at, _ := strings.Cut(word, "=")
		offsets.AddOffset(args[1], int32(parseNumber(ts, p)), parseNumber(ts, at), -1)
	}
	ts.Check(kadm.NewClient(c).CommitAllOffsets(context.Background(), args[0], offsets))
}

// createGroups has the arguments PREFIX COUNT TOPIC:PARTITION OFFSET. The ids end with a number.
func createGroups(ts *testscript.TestScript, _ bool, args []string) {
	c := scriptClient(ts)
	defer c.Close()
	var commits errgroup.Group
	commits.SetLimit(50)
	for i := range parseNumber(ts, args[1]) {
		offsets := offsetOf(ts, args[2], args[3])
		commits.Go(func() error {
			return kadm.NewClient(c).CommitAllOffsets(context.Background(), fmt.Sprint(args[0], i), offsets)
		})
	}
	ts.Check(commits.Wait())
}

// commitAs has the arguments CLIENT GROUP TOPIC:PARTITION OFFSET…. It commits one offset after the other on a new connection.
func commitAs(ts *testscript.TestScript, _ bool, args []string) {
	c := scriptClient(ts, kgo.ClientID(args[0]))
	defer c.Close()
	for _, offset := range args[3:] {
		ts.Check(kadm.NewClient(c).CommitAllOffsets(context.Background(), args[1], offsetOf(ts, args[2], offset)))
	}
}

// commitAsMember is like commitAs, but joins the group first, and leaves it afterwards.
func commitAsMember(ts *testscript.TestScript, _ bool, args []string) {
	topic, p, _ := strings.Cut(args[2], ":")
	startConsumer(ts, []string{args[1], topic}, kgo.ClientID(args[0]))
	defer leaveGroup(ts, false, nil)
	all := consumersOf(ts)
	for _, offset := range args[3:] {
		last := &kgo.Record{Topic: topic, Partition: int32(parseNumber(ts, p)), Offset: parseNumber(ts, offset) - 1, LeaderEpoch: -1}
		ts.Check(all[len(all)-1].CommitRecords(context.Background(), last))
	}
}

// deleteAsTool deletes groups like kafka-consumer-groups. $TOOL_ID replaces its client id.
func deleteAsTool(ts *testscript.TestScript, _ bool, groups []string) {
	c := scriptClient(ts, kgo.ClientID(cmp.Or(ts.Getenv("TOOL_ID"), "tool")))
	defer c.Close()
	deleted, err := kadm.NewClient(c).DeleteGroups(context.Background(), groups...)
	ts.Check(err)
	ts.Check(deleted.Error())
}

// deleteOffsetAsTool has the arguments GROUP TOPIC:PARTITION.
func deleteOffsetAsTool(ts *testscript.TestScript, _ bool, args []string) {
	c := scriptClient(ts, kgo.ClientID("tool"))
	defer c.Close()
	_, err := kadm.NewClient(c).DeleteOffsets(context.Background(), args[0], offsetOf(ts, args[1], "0").TopicsSet())
	ts.Check(err)
}

// deleteRecords has the arguments TOPIC:PARTITION START.
func deleteRecords(ts *testscript.TestScript, _ bool, args []string) {
	c := scriptClient(ts)
	defer c.Close()
	deleted, err := kadm.NewClient(c).DeleteRecords(context.Background(), offsetOf(ts, args[0], args[1]))
	ts.Check(errors.Join(err, deleted.Error()))
}

func offsetOf(ts *testscript.TestScript, partition, offset string) kadm.Offsets {
	topic, p, _ := strings.Cut(partition, ":")
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, int32(parseNumber(ts, p)), parseNumber(ts, offset), -1)
	return offsets
}

func joinGroup(ts *testscript.TestScript, _ bool, args []string) { startConsumer(ts, args) }

func startConsumer(ts *testscript.TestScript, args []string, opts ...kgo.Opt) {
	assigned := make(chan struct{}, 1)
	c := scriptClient(ts, append([]kgo.Opt{
		kgo.ConsumerGroup(args[0]), kgo.ConsumeTopics(args[1]), kgo.ClientID("reader"), kgo.DisableAutoCommit(),
		kgo.Balancers(kgo.RangeBalancer()), kgo.HeartbeatInterval(100 * time.Millisecond),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { notify(assigned) }),
	}, opts...)...)
	running.Store(consumersKey(ts), append(consumersOf(ts), c))
	ts.Defer(func() {
		for _, c := range consumersOf(ts) {
			c.Close()
		}
		running.Delete(consumersKey(ts))
	})
	go func() {
		for !c.PollFetches(context.Background()).IsClientClosed() {
		}
	}()
	<-assigned
}

func leaveGroup(ts *testscript.TestScript, _ bool, _ []string) {
	if all := consumersOf(ts); len(all) > 0 {
		last := all[len(all)-1]
		running.Store(consumersKey(ts), all[:len(all)-1])
		ts.Check(last.LeaveGroupContext(context.Background()))
		last.Close()
	}
}

func consumersKey(ts *testscript.TestScript) string { return fmt.Sprintf("consumers of %p", ts) }

// consumersOf returns the consumers that a script has started and not stopped.
func consumersOf(ts *testscript.TestScript) []*kgo.Client {
	all, _ := running.Load(consumersKey(ts))
	clients, _ := all.([]*kgo.Client)
	return clients
}

func startBroker(ts *testscript.TestScript, _ bool, args []string) {
	front, err := net.ResolveTCPAddr("tcp", freeport.Address())
	ts.Check(err)
	for free := netip.MustParseAddrPort(ts.Getenv("FREE")); front.Port > int(free.Port()) && front.Port < int(free.Port())+100; {
		front.Port = freeport.Number() // a gateway may take the 100 ports from $FREE on
	}
	ts.Setenv("FRONT", front.String())
	b, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ClusterID(strings.Join(append(args, "kfake")[:1], "")), kfake.SeedTopics(2, "orders"), kfake.ListenFn(func(network, _ string) (net.Listener, error) {
		l, err := net.Listen(network, "127.0.0.1:0")
		if err == nil {
			ts.Setenv("BROKER", l.Addr().String())
			if !slices.Contains(args, "direct") {
				l = advertisedListener{l, front}
			}
		}
		return l, err
	}))
	ts.Check(err)
	ts.Defer(b.Close)
	if slices.Contains(args, "hide-txns") {
		hideTxns(b)
	}
	if slices.Contains(args, "lose-txns") {
		listNoTxns(b)
	}
}

func listNoTxns(b *kfake.Cluster) {
	b.ControlKey(kmsg.ListTransactions.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		return r.ResponseKind(), nil, true
	})
}

// hideTxns makes a broker answer as if nobody had Describe on transactional ids.
func hideTxns(b *kfake.Cluster) {
	listNoTxns(b)
	b.ControlKey(kmsg.DescribeTransactions.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		resp := r.ResponseKind().(*kmsg.DescribeTransactionsResponse)
		for _, id := range r.(*kmsg.DescribeTransactionsRequest).TransactionalIDs {
			resp.TransactionStates = append(resp.TransactionStates,
				kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id, ErrorCode: kerr.TransactionalIDAuthorizationFailed.Code})
		}
		return resp, nil, true
	})
}

// advertisedListener is a listener that reports the address addr instead of its own.
type advertisedListener struct {
	net.Listener
	addr net.Addr
}

func (l advertisedListener) Addr() net.Addr { return l.addr }
