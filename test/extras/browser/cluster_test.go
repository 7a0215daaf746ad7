//go:build browser

package browser

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const partitions = 3

// dev is a kcoord, with the topic "orders".
type dev struct {
	*rig.Node
	t      *testing.T
	client *kgo.Client
}

func startDev(t *testing.T) dev {
	t.Parallel()
	node := rig.NewDev(t, rig.Settings{"history.sample.interval.ms": "1000"})
	node.Start()
	return withOrders(t, node)
}

// withOrders creates the topic through a kcoord that is started.
func withOrders(t *testing.T, node *rig.Node) dev {
	node.AwaitReady()
	d := dev{node, t, node.Franz(t)}
	_, err := kadm.NewClient(d.client).CreateTopic(t.Context(), partitions, 1, nil, "orders")
	rig.Check(t, err)
	return d
}

// produce writes some records to partition 0, and more to each further partition.
func (d dev) produce(client *kgo.Client, count int) {
	var records []*kgo.Record
	for p := range partitions {
		for range count + count*p/2 {
			records = append(records, &kgo.Record{Topic: "orders", Partition: int32(p), Value: []byte("x")})
		}
	}
	rig.Check(d.t, client.ProduceSync(d.t.Context(), records...).FirstErr())
}

func (d dev) commit(group string, offset int64) {
	d.t.Helper()
	rig.Retry(d.t, "a commit", func() error { return d.Commit(group, "orders", offset) })
}

// resetAsTool moves all offsets of a group to 0, like kafka-consumer-groups.
func (d dev) resetAsTool(group, clientID string) {
	d.t.Helper()
	tool := kadm.NewClient(d.Franz(d.t, kgo.ClientID(clientID)))
	committed, err := tool.FetchOffsets(d.t.Context(), group)
	rig.Check(d.t, err)
	var starts kadm.Offsets
	committed.Each(func(o kadm.OffsetResponse) { starts.AddOffset(o.Topic, o.Partition, 0, -1) })
	rig.Retry(d.t, "a reset", func() error { return tool.CommitAllOffsets(d.t.Context(), group, starts) })
}

func (d dev) offset(group string) int64 {
	offset, err := d.Offset(group, "orders")
	rig.Check(d.t, err)
	return offset
}

// join returns a member of a group once it has partitions.
func (d dev) join(group, clientID string) *kgo.Client {
	client := d.Franz(d.t, kgo.ClientID(clientID), kgo.ConsumerGroup(group), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(),
		kgo.HeartbeatInterval(100*time.Millisecond), kgo.Balancers(kgo.RoundRobinBalancer()))
	rig.Await(d.t, "a member", func() bool { _, generation := client.GroupMetadata(); return generation > 0 })
	return client
}

// begin returns a producer with an open transaction.
func (d dev) begin(transactionalID, clientID string) *kgo.Client {
	client := d.Franz(d.t, kgo.ClientID(clientID), kgo.TransactionalID(transactionalID), kgo.TransactionTimeout(2*time.Minute))
	rig.Check(d.t, client.BeginTransaction())
	d.produce(client, 1)
	return client
}

func (d dev) admin(args ...string) {
	d.t.Helper()
	_, err := d.Admin(args...)
	rig.Check(d.t, err)
}

// paste runs a command from the page in a shell, and confirms it.
func (d dev) paste(command string) {
	d.t.Helper()
	dir := d.t.TempDir()
	rig.Check(d.t, os.Symlink(rig.Executable(d.t), filepath.Join(dir, "kcoord")))
	cmd := exec.CommandContext(d.t.Context(), "sh", "-c", command+" --yes")
	cmd.Dir, cmd.Env = dir, []string{"PATH=" + dir}
	if output, err := cmd.CombinedOutput(); err != nil {
		d.t.Errorf("%s: %v: %s", command, err, output)
	}
	if files, _ := os.ReadDir(dir); len(files) != 1 {
		d.t.Errorf("%s has created files: %v", command, files)
	}
}
