package client

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/kafka"
	"github.com/kcoord/kcoord/api/kafka/embedded"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/storage/memlog"
)

// kcoord is a coordinator with a broker and the admin API, like `kcoord dev`.
type kcoord struct {
	t       testingT
	address string
	api     string // the address of the admin API
	txns    *Transactions
	admin   *kadm.Client
}

// newKcoord starts a kcoord that has a topic "in" with a record in each of two partitions, and an empty topic "out".
func newKcoord(t testingT) *kcoord {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	address := l.Addr().String()
	plane, err := embedded.Start(embedded.Options{Advertised: address, Log: zerolog.Nop()})
	must(t, err)
	t.Cleanup(plane.Close)
	up := upstream.Open(upstream.Options{Dial: plane.Dial, Advertised: address, Refresh: 20 * time.Millisecond, Log: zerolog.Nop()})
	t.Cleanup(up.Close)
	ids, markers := up.ProducerIDs(true), up.Markers()
	log := memlog.New(coordinator.Index)
	node, err := coordinator.Open(coordinator.Options{
		Backend: log, Shards: 2, TxnShards: 2, Log: zerolog.Nop(), ProducerIDs: ids, Brokers: markers, Catalog: up.Topics().Catalog,
		Group: group.Config{
			MinSessionTimeout: time.Second, MaxSessionTimeout: time.Hour, MaxSize: 100, MetadataMaxChars: 4096,
			Retention: time.Hour, RetentionCheckInterval: time.Minute,
			Consumer: group.ConsumerConfig{
				Settings: group.ConsumerSettings{SessionTimeout: time.Minute, HeartbeatInterval: 50 * time.Millisecond},
				MaxSize:  100, Assignors: []string{"range"},
			},
		},
		Txn: txn.Config{MaxTimeout: time.Hour, AbortInterval: time.Hour, TransactionVersion: 2, FenceStale: true},
	})
	must(t, err)
	t.Cleanup(func() { node.Close(); ids.Close(); markers.Close(); log.Close() })
	k := kafka.New(kafka.Options{
		Node: node, OffsetsPartitions: node.Partitions(), TransactionVersion: 2, Embedded: true, Upstream: up,
		Limits: kafka.Limits{MaxRequestBytes: 1 << 20, MaxIdle: time.Hour, MaxConnections: 100, MaxConnectionsPerIP: 100}, Log: zerolog.Nop(),
	})
	go func() { _ = k.Serve(l, &kafka.Listener{}) }() // ends with Shutdown
	broker, err := admin.NewBroker(up.ClientOptions()...)
	must(t, err)
	t.Cleanup(broker.Close)
	server := admin.New(admin.Options{
		Coordinator: node, CurrentNode: func() *coordinator.Node { return node }, Broker: broker, Node: &adminpb.DescribeNodeResponse{},
	})
	api, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	go func() { _ = server.Serve(api) }() // ends with Stop
	conn, err := Dial(api.Addr().String(), Credentials{})
	must(t, err)
	t.Cleanup(func() {
		conn.Close()
		server.Stop()
		ended, cancel := context.WithCancel(context.Background())
		cancel()
		_ = k.Shutdown(ended)
	})
	c := &kcoord{t: t, address: address, api: api.Addr().String(), txns: NewTransactions(conn)}
	c.admin = kadm.NewClient(c.client())
	_, err = c.admin.CreateTopics(t.Context(), 2, 1, nil, "in", "out")
	must(t, err)
	writer := c.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	must(t, writer.ProduceSync(t.Context(), &kgo.Record{Topic: "in"}, &kgo.Record{Topic: "in", Partition: 1}).FirstErr())
	return c
}

func (k *kcoord) client(opts ...kgo.Opt) *kgo.Client {
	k.t.Helper()
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(k.address), kgo.MetadataMinAge(20*time.Millisecond))...)
	must(k.t, err)
	k.t.Cleanup(c.CloseAllowingRebalance)
	return c
}

// consumer returns a consumer that joins group g when it polls.
func (k *kcoord) consumer(opts ...kgo.Opt) *kgo.Client {
	return k.client(append(opts, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("in"), kgo.DisableAutoCommit(),
		kgo.HeartbeatInterval(50*time.Millisecond), kgo.Balancers(kgo.RangeBalancer()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
}

// committed returns the committed offset of group g for partition 0 of the topic "in", or -1 if there is none. Offsets
// of an open transaction do not count.
func (k *kcoord) committed() int64 {
	k.t.Helper()
	all, err := k.admin.FetchOffsets(k.t.Context(), "g")
	must(k.t, err)
	if at, has := all.Lookup("in", 0); has {
		return at.At
	}
	return -1
}

func must(t testingT, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// testingT is the part of testing.T that the harness needs. Examples have no testing.T.
type testingT interface {
	Helper()
	Fatal(args ...any)
	Cleanup(f func())
	Context() context.Context
}

type exampleT struct{ cleanups []func() }

func (*exampleT) Helper()                  {}
func (*exampleT) Fatal(args ...any)        { panic(fmt.Sprint(args...)) }
func (*exampleT) Context() context.Context { return context.Background() }
func (t *exampleT) Cleanup(f func())       { t.cleanups = append(t.cleanups, f) }

// StartForExample is newKcoord for the examples. It returns the addresses for Kafka clients and of the admin API.
func StartForExample() (broker, api string, stop func()) {
	t := &exampleT{}
	k := newKcoord(t)
	return k.address, k.api, func() {
		for _, cleanup := range slices.Backward(t.cleanups) {
			cleanup()
		}
	}
}
