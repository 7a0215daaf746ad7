//go:build kafka && full

package exactlyonce

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/txnworker"
)

// forceDowngrade returns the arguments of the command that undoes a downgrade, as the downgrade prints it.
func forceDowngrade(t *testing.T, c *rig.Cluster, to, wantedCommand string) []string {
	t.Helper()
	out, err := c.Leader().Admin("downgrade", "--to", to, "--force")
	rig.Check(t, err)
	printed := regexp.MustCompile(`(?m)^  kcoord (` + wantedCommand + ` .*)$`).FindStringSubmatch(out)
	if printed == nil {
		t.Fatalf("the command to undo the downgrade is not kcoord %s: %s", wantedCommand, out)
	}
	return strings.Fields(printed[1])
}

// restoreLatest runs the printed restore on the stopped node with the highest last entry, and starts that node.
func restoreLatest(t *testing.T, c *rig.Cluster, printed []string) *rig.Cluster {
	t.Helper()
	_, name, _ := strings.Cut(printed[2], "/downgrades/")
	restore := func(n *rig.Node, flag string) string {
		out, err := rig.Run(t, printed[0], printed[1], n.Data()+"/downgrades/"+name, flag)
		rig.Check(t, err)
		return out
	}
	lastEntry := func(n *rig.Node) []int {
		_, text, _ := strings.Cut(restore(n, "--dry-run"), "last entry: ")
		var term, index int
		_, err := fmt.Sscanf(text, "term %d, index %d", &term, &index)
		rig.Check(t, err)
		return []int{term, index}
	}
	latest := slices.MaxFunc(c.Nodes, func(a, b *rig.Node) int { return slices.Compare(lastEntry(a), lastEntry(b)) })
	t.Log(restore(latest, "--yes"))
	latest.Start()
	return rig.Alone(latest)
}

func TestWaysToUndoDowngrade(t *testing.T) {
	broker := rig.Kafka(t)
	for i, tc := range []struct {
		name             string
		isQuorum, mirror bool
		stop             func(*rig.Node)
	}{
		{"stopped", false, true, (*rig.Node).Stop},
		{"killed_without_mirror", false, false, (*rig.Node).Kill},
		{"quorum_killed", true, true, (*rig.Node).Kill},
		{"quorum_stopped_without_mirror", true, false, (*rig.Node).Stop},
	} {
		t.Run(tc.name, func(t *testing.T) {
			b, name := broker.For(t), fmt.Sprint("downgraded-", i)
			settings := rig.Settings{"offsets.mirror.enable": strconv.FormatBool(tc.mirror), "transaction.offset.commit.legacy.groups": name + "-payer=allow"}
			var c *rig.Cluster
			if tc.isQuorum {
				c = rig.StartQuorum(b, settings)
			} else {
				c = rig.Alone(rig.NewGateway(b, settings))
				c.Start()
			}
			input := txnworker.Topic{Broker: string(b.Direct), Name: b.NewTopic(), Partitions: 1}
			output := txnworker.Topic{Broker: input.Broker, Name: b.NewTopic(), Partitions: 1}
			w := &txnworker.Worker{
				ID: name, Group: name, Input: input.Name, Output: output.Name, MaxRecords: 25, OnError: func(err error) { t.Log(err) },
				Options: append(c.FranzOptions(), kgo.SessionTimeout(6*time.Second)),
			}
			var fed int64
			var feedErr error
			stopFeed := rig.InBackground(t, func(ctx context.Context) { fed, feedErr = input.Feed(ctx, 20*time.Millisecond) })
			stopWorker := rig.InBackground(t, w.Run)
			awaitCommits := func() {
				want := w.Commits() + 10
				rig.Await(t, "ten more commits", func() bool { return w.Commits() >= want })
			}

			awaitCommits()
			upgrade := forceDowngrade(t, c, "4.1", "upgrade")
			awaitCommits()
			c.Admin(append(upgrade, "--yes")...)
			awaitCommits()
			restore := forceDowngrade(t, c, "3.3", "downgrade restore")
			awaitCommits()
			if tc.isQuorum {
				stopWorker()                                // otherwise the operator may have to decide its last transaction
				_, err := output.ReadCommitted(t.Context()) // waits for the markers
				rig.Check(t, err)
			}

			// This commit is acknowledged, but its marker never reaches the broker.
			payments, payer := b.NewTopic(), c.NewProducer(name+"-payer", rig.V1)
			payer.Write(payments, "paid")
			payer.SendOffset(name+"-payer", payments, 42)
			markers := b.Proxy.Stall(kmsg.WriteTxnMarkers.Int16())
			payer.Commit()
			markers.Held()
			for _, n := range c.Nodes {
				tc.stop(n)
			}
			markers.Discard()

			c = restoreLatest(t, c, restore)
			if tc.isQuorum {
				stopWorker = rig.InBackground(t, w.Run)
			}
			awaitCommits()
			stopFeed()
			rig.Check(t, feedErr)
			c.AwaitOffsets(name, input.Name, 1, fed)
			stopWorker()
			rig.Check(t, output.Check(t.Context(), []int64{fed}))
			if values, offset := b.Committed(payments), c.Offset(name+"-payer", payments); len(values) != 1 || offset != 42 {
				t.Errorf("the decided transaction has left the records %q and offset %d", values, offset)
			}
		})
	}
}
