//go:build kafka && full

package ecosystem

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestStreams adds up numbers by key with two instances of testdata/Sum.java. Right after new input, first kcoord is
// killed, and then one instance. The other one restores its state from the changelog. Each number must be added once.
func TestStreams(t *testing.T) {
	c := addUp(t, "classic", func(c *cluster, members int) { c.awaitGroup("sum", "consumer", members) })
	c.expectInKcoord("sum", "sum-")
}

// TestStreamsGroup does the same with a streams group (KIP-1071). The broker has the group, and kcoord the transactions.
func TestStreamsGroup(t *testing.T) {
	c := addUp(t, "streams", func(c *cluster, members int) {
		rig.Retry(t, "the streams group", func() error {
			resp, err := rig.Ask[*kmsg.StreamsGroupDescribeResponse](c.broker.Direct, &kmsg.StreamsGroupDescribeRequest{Groups: []string{"sum"}})
			if err == nil && (resp.Groups[0].State != "Stable" || len(resp.Groups[0].Members) != members) {
				return fmt.Errorf("it is %+v", resp.Groups[0])
			}
			return err
		})
	})
	c.expectNoTransactionsAtBroker()
}

func addUp(t *testing.T, protocol string, awaitMembers func(*cluster, int)) *cluster {
	const partitions, keys, perStep = 4, 8, 1000
	classPath, err := rig.JavaClient(rig.KafkaVersion, "kafka-streams")
	rig.Check(t, err)
	c := startCluster(t, "")
	c.broker.CreateTopic("numbers", partitions, 1)
	c.broker.CreateTopic("sums", partitions, 1)
	var instances []*rig.Process
	for i := range 2 {
		dir := t.TempDir() // RocksDB unpacks its library into java.io.tmpdir
		instances = append(instances, rig.Background(t, fmt.Sprint("instance ", i),
			rig.Java(t.Context(), classPath, "-Djava.io.tmpdir="+dir, "testdata/Sum.java", c.address, dir, protocol)))
	}
	awaitMembers(c, 2)

	sums, total := c.newReader("sums"), 0
	for _, fault := range []func(){func() {}, c.kcoord.CrashAndRestart, instances[0].Kill} {
		c.produce("numbers", partitions, numbers(total, total+perStep))
		fault()
		total += perStep
		sums.await(total)
	}
	awaitMembers(c, 1)
	rig.Retry(t, "the offsets", func() error {
		offsets, err := c.admin.FetchOffsets(t.Context(), "sum")
		var sum int64
		for _, o := range offsets["numbers"] {
			sum += o.At
		}
		if err == nil && sum != int64(total) {
			return fmt.Errorf("they add up to %d, not %d", sum, total)
		}
		return err
	})

	// A key's numbers are in one partition, so their order is known.
	sums.await(total)
	got := map[string][]string{}
	for _, r := range sums.records {
		got[string(r.Key)] = append(got[string(r.Key)], string(r.Value))
	}
	for key := range keys {
		var want []string
		for n, sum := key, 0; n < total; n += keys {
			sum += n
			want = append(want, fmt.Sprint(sum))
		}
		expectValues(t, fmt.Sprint("key ", key), got[fmt.Sprint(key)], want)
	}
	return c
}
