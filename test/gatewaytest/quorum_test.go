//go:build kafka

package gatewaytest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kcoord/kcoord/internal/launch"
)

// startQuorum starts a kcoord for each broker, as a static quorum.
func startQuorum(t *testing.T, flags func(broker int32) []string) (nodes []*launch.Process, seeds []string) {
	var voters []string
	for _, id := range brokers {
		voters = append(voters, fmt.Sprintf("%d@127.0.0.1:%d", id, cluster.quorum[id]))
	}
	for _, id := range brokers {
		common := []string{
			"--data", t.TempDir(), "--set", fmt.Sprint("quorum.node.id=", id), "--set", "quorum.voters=" + strings.Join(voters, ","),
			"--set", fmt.Sprint("quorum.listen=127.0.0.1:", cluster.quorum[id]), "--set", "group.initial.rebalance.delay.ms=0",
			"--set", "quorum.fetch.timeout.ms=1000", // a starting JVM must not cause an election
		}
		if out, err := cluster.command(cluster.kcoord, append([]string{"storage", "format", "--cluster-id", "AAAAAAAAAAAAAAAAAAAAAg"}, common...)...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		cmd := cluster.command(cluster.kcoord, slices.Concat([]string{"serve", "--admin", "127.0.0.1:0"}, common, flags(id))...)
		p, err := launch.Start(t.Context(), cmd, func(line []byte) { t.Logf("node %d: %s", id, line) })
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.Kill)
		nodes, seeds = append(nodes, p), append(seeds, p.Kafka)
	}
	return nodes, seeds
}

// quorumClient returns a client that retries for a minute. All addresses in its metadata can belong to a dead gateway,
// and the default back-off could use up that time before the client returns to a running seed.
func quorumClient(t *testing.T, seeds []string, opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(seeds...), kgo.MetadataMinAge(250*time.Millisecond),
		kgo.Dialer(dialRetriably), kgo.AlwaysRetryEOF(), kgo.RetryTimeout(time.Minute), kgo.RequestRetries(600),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// dialRetriably reports a refused connection as a timeout. Otherwise franz-go gives up if it picks the same dead node
// twice in a row.
func dialRetriably(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if op, ok := errors.AsType[*net.OpError](err); ok && ctx.Err() == nil {
		op.Err = os.ErrDeadlineExceeded
	}
	return conn, err
}

// transact writes a record to each of three partitions in one transaction. It calls meanwhile before the end.
func transact(t *testing.T, cl *kgo.Client, topic, value string, end kgo.TransactionEndTry, meanwhile func()) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := cl.BeginTransaction()
	for p := range int32(3) {
		err = errors.Join(err, cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: p, Value: []byte(value)}).FirstErr())
	}
	meanwhile()
	if err = errors.Join(err, cl.EndTransaction(ctx, end)); err != nil {
		t.Fatal(err)
	}
}

// TestQuorumOfSidecars writes transactions of both versions through all sidecars, while the leader changes. Readers see
// the records only if the markers reach all brokers.
func TestQuorumOfSidecars(t *testing.T) {
	topic(t, "sidecars", 3, 1)
	flags := func(id int32) []string {
		return []string{"--listen", fmt.Sprint("127.0.0.1:", cluster.sidecar[id]), "--upstream", fmt.Sprint("127.0.0.1:", cluster.behindSidecar[id])}
	}
	nodes, seeds := startQuorum(t, flags)
	transfer := func() {
		await(t, "transfer", func(context.Context) error {
			return cluster.command(cluster.kcoord, "quorum", "transfer", "--admin", nodes[0].Admin).Run()
		})
	}
	for id, versions := range map[string]*kversion.Versions{"one": kversion.V3_4_0(), "two": kversion.Stable()} {
		cl := quorumClient(t, seeds, kgo.TransactionalID(id), kgo.MaxVersions(versions), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		transact(t, cl, "sidecars", "committed", kgo.TryCommit, transfer)
		transact(t, cl, "sidecars", "aborted", kgo.TryAbort, func() {})
	}
	reader := quorumClient(t, seeds, kgo.ConsumerGroup("sidecars"), kgo.ConsumeTopics("sidecars"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	read := map[string]int{}
	await(t, "reading", func(ctx context.Context) error {
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { read[string(r.Value)]++ })
		if read["committed"] != 6 || len(read) != 1 {
			return fmt.Errorf("got %v", read)
		}
		return nil
	})
	out, _ := cluster.command(cluster.kcoord, append([]string{"check"}, flags(1)...)...).CombinedOutput()
	has(t, string(out), "All other brokers have sidecars of one quorum")
}

// TestQuorumOfGateways kills the only gateway that a Java consumer was told about, which is also the leader.
func TestQuorumOfGateways(t *testing.T) {
	topic(t, "gateways", 3, 1)
	nodes, seeds := startQuorum(t, func(id int32) []string {
		return []string{
			"--listen", "127.0.0.1:0", "--upstream", fmt.Sprint("127.0.0.1:", cluster.upstream[id]),
			"--set", "gateway.listen=1=127.0.0.1:0,2=127.0.0.1:0,3=127.0.0.1:0",
		}
	})
	cl := quorumClient(t, seeds, kgo.TransactionalID("gateways"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	transact(t, cl, "gateways", "before", kgo.TryCommit, func() {})
	adm, leader := kadm.NewClient(cl), -1
	await(t, "a leader", func(ctx context.Context) error {
		found := adm.FindGroupCoordinators(ctx, "gateways")["gateways"]
		leader = slices.Index(seeds, fmt.Sprint(found.Host, ":", found.Port))
		return found.Err
	})
	consumed := make(chan string, 1)
	go func() {
		out, err := cluster.java(consoleTool, "--bootstrap-server", seeds[leader], "--topic", "gateways", "--group", "gateways", "--from-beginning",
			"--max-messages", "6", "--timeout-ms", "90000", "--isolation-level", "read_committed",
			"--command-property", "metadata.recovery.strategy=none", "--command-property", "auto.commit.interval.ms=200")
		consumed <- fmt.Sprint(out, err)
	}()
	await(t, "the consumer's commit", func(ctx context.Context) error {
		if offsets, err := adm.FetchOffsets(ctx, "gateways"); err != nil || len(offsets) == 0 {
			return errors.Join(err, errors.New("no offsets"))
		}
		return nil
	})
	transact(t, cl, "gateways", "after", kgo.TryCommit, nodes[leader].Kill)
	has(t, <-consumed, `(?s)(before.*){3}`, `(?s)(after.*){3}<nil>`)
	var out string
	await(t, "the list of groups", func(context.Context) (err error) { // it fails while Metadata names the dead gateway
		out, err = cluster.java(groupTool, "--bootstrap-server", seeds[(leader+1)%3], "--describe", "--all-groups")
		if err == nil && !strings.Contains(out, "CURRENT-OFFSET") {
			return errors.New(out)
		}
		return err
	})
	has(t, out, `gateways +gateways +2 +[34] `)
}
