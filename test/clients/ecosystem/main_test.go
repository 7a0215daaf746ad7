//go:build kafka && full

package ecosystem

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

// connectJars returns a class path with Connect, its file connectors and MirrorMaker.
func connectJars(t *testing.T) string {
	t.Helper()
	classPath, err := rig.JavaClient(rig.ConnectVersion, "connect-file", "connect-mirror")
	rig.Check(t, err)
	return classPath
}

// cluster is one broker with its sidecar.
type cluster struct {
	t       *testing.T
	broker  *rig.Broker
	kcoord  *rig.Node
	address string // of kcoord
	client  *kgo.Client
	admin   *kadm.Client
}

// startCluster starts a cluster. Its id has 22 characters of Base64.
func startCluster(t *testing.T, id string) *cluster {
	t.Helper()
	c := &cluster{t: t, broker: rig.NewBrokers(t, 1, rig.Settings{
		"group.streams.min.session.timeout.ms": "10000", "group.streams.session.timeout.ms": "10000",
		"group.streams.min.heartbeat.interval.ms": "1000", "group.streams.heartbeat.interval.ms": "1000",
		"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
	})[0]}
	c.broker.ClusterID = id
	c.kcoord = rig.NewSidecar(c.broker, nil)
	c.broker.Start()
	c.kcoord.Start()
	c.address, c.client = string(c.kcoord.Address), c.kcoord.Franz(t)
	c.admin = kadm.NewClient(c.client)
	return c
}

// numbers returns the numbers from lo to hi-1 as text.
func numbers(lo, hi int) (values []string) {
	for i := lo; i < hi; i++ {
		values = append(values, fmt.Sprint(i))
	}
	return values
}

// produce writes values to the partitions in turn.
func (c *cluster) produce(topic string, partitions int, values []string) {
	c.t.Helper()
	var records []*kgo.Record
	for i, value := range values {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: []byte(value)})
	}
	rig.Check(c.t, c.client.ProduceSync(c.t.Context(), records...).FirstErr())
}

// reader collects the committed records of a topic.
type reader struct {
	t       *testing.T
	client  *kgo.Client
	records []*kgo.Record
}

func (c *cluster) newReader(topic string, options ...kgo.Opt) *reader {
	return &reader{t: c.t, client: c.kcoord.Franz(c.t, append(options, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)}
}

// await waits until the reader has at least a number of records, and returns all values.
func (r *reader) await(count int) (values []string) {
	r.t.Helper()
	rig.Retry(r.t, "the committed records", func() error {
		fetches := r.client.PollFetches(nil) //nolint:staticcheck // without a context, franz-go does not wait
		if r.records = append(r.records, fetches.Records()...); len(r.records) < count {
			return fmt.Errorf("%d of %d have arrived, errors: %v", len(r.records), count, fetches.Errors())
		}
		return nil
	})
	for _, record := range r.records {
		values = append(values, string(record.Value))
	}
	return values
}

func expectValues(t *testing.T, place string, got, want []string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Fatalf("%s has %d values, and must have %d:\n%v\n%v", place, len(got), len(want), got, want)
	}
}

// awaitGroup waits until kcoord has a stable group.
func (c *cluster) awaitGroup(group, protocolType string, members int) {
	c.t.Helper()
	rig.Retry(c.t, "group "+group, func() error {
		groups, err := c.admin.DescribeGroups(c.t.Context(), group)
		if g := groups[group]; err == nil && (g.State != "Stable" || g.ProtocolType != protocolType || len(g.Members) != members) {
			return fmt.Errorf("it is %s, with %d members of type %q", g.State, len(g.Members), g.ProtocolType)
		}
		return err
	})
}

// expectInKcoord checks that kcoord's admin API lists a group, and a transactional id with some prefix. kcoord must
// have served them itself.
func (c *cluster) expectInKcoord(group, transactionalID string) {
	c.t.Helper()
	for command, name := range map[string]string{"groups": group + " ", "txns": transactionalID} {
		out, err := c.kcoord.Admin(command, "list")
		rig.Check(c.t, err)
		if name != "" && !strings.Contains(out, "\n"+name) {
			c.t.Errorf("kcoord %s list does not show %s:\n%s", command, name, out)
		}
	}
	c.kcoord.ExpectNothingPassed(c.t)
	c.expectNoTransactionsAtBroker()
}

// expectNoTransactionsAtBroker checks that the broker has never started its transaction coordinator.
func (c *cluster) expectNoTransactionsAtBroker() {
	c.t.Helper()
	topics, err := kadm.NewClient(c.broker.Direct.Franz(c.t)).ListTopicsWithInternal(c.t.Context())
	rig.Check(c.t, err)
	if topics.Has("__transaction_state") {
		c.t.Errorf("the broker's transaction coordinator was used: it has the topics %v", topics.Names())
	}
}
