//go:build kafka && full

package compat

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/txnworker"
)

// TestMixedMoves moves the id and the group of an exactly-once application, while one of two sidecars runs the release.
// The group's coordinator at the broker is behind that sidecar. The id's is behind the other one, because the release
// does not report the responses that a waiting take needs.
func TestMixedMoves(t *testing.T) {
	release := rig.BuildRelease(t, releaseWithoutWatch)
	brokers := rig.NewBrokers(t, 2, rig.Settings{
		"inter.broker.listener.name": "PLAINTEXT", "offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2",
		"broker.session.timeout.ms": "60000", "group.initial.rebalance.delay.ms": "0",
	})
	c := rig.Sidecars(brokers, rig.Settings{"broker.groups": "copier-.*", "broker.transactional.ids": "copier-.*"})
	upgraded, old := c.Nodes[0], c.Nodes[1]
	old.Executable = release
	// The release does not report whether a commit names its member, so the take needs this exemption.
	upgraded.Settings["transaction.offset.commit.legacy"] = "warn"
	brokers.Start()
	c.Form()
	direct := kadm.NewClient(brokers[0].Direct.Franz(t))
	id, group := nameAt(t, direct.FindTxnCoordinators, brokers[0]), nameAt(t, direct.FindGroupCoordinators, brokers[1])
	copyRecord, finish := startCopier(t, c, brokers[0], id, group)

	c.TransferTo(upgraded)
	copyRecord()
	c.Admin("txns", "take", id, "--yes")
	expectListed(c, "txns", id, "broker, waiting to move to kcoord")

	c.TransferTo(old)
	copyRecord()
	copyRecord()
	expectListed(c, "txns", id, "broker")

	c.TransferTo(upgraded)
	copyRecord()
	copyRecord()
	expectListed(c, "txns", id, "kcoord")

	c.Admin("groups", "take", group, "--yes")
	copyRecord()
	expectListed(c, "groups", group, "kcoord")
	out, err := upgraded.Admin("groups", "give-back", group, "--yes")
	t.Log(out)
	rig.Check(t, err)
	copyRecord()
	expectListed(c, "groups", group, "broker")
	finish()
}

// nameAt returns a name that a broker coordinates. Consecutive names are in consecutive partitions.
func nameAt(t *testing.T, find func(context.Context, ...string) kadm.FindCoordinatorResponses, b *rig.Broker) (name string) {
	rig.Retry(t, "a name at "+b.String(), func() error {
		for _, found := range find(t.Context(), "copier-0", "copier-1") {
			if found.Err == nil && int(found.NodeID) == b.ID {
				name = found.Name
				return nil
			}
		}
		return errors.New("it coordinates none")
	})
	return name
}

// expectListed checks that the leader lists a name once, with this owner.
func expectListed(c *rig.Cluster, family, name, owner string) {
	c.Do("the owner "+owner, func(leader *rig.Node) error {
		out, err := leader.Admin(family, "list")
		_, row, _ := strings.Cut(out, "\n"+name+" ")
		if strings.Count(out, "\n"+name+" ") != 1 || !strings.Contains(row, " "+owner+"\n") && !strings.Contains(row, " "+owner+" ") {
			return errors.Join(err, errors.New(out))
		}
		return err
	})
}

// startCopier starts an application that must never need a new client. The function copyRecord gives it one record, and
// waits for the commit. The function finish checks that each record has one copy.
func startCopier(t *testing.T, c *rig.Cluster, b *rig.Broker, id, group string) (copyRecord, finish func()) {
	b.CreateTopic("in", 1, 1)
	b.CreateTopic("out", 1, 1)
	w := &txnworker.Worker{
		ID: id, Group: group, Input: "in", Output: "out", Options: []kgo.Opt{kgo.SeedBrokers(c.Seeds()...)},
		OnError: func(err error) {
			if err.Error() != "franz-go aborted a transaction" { // it does so after a rebalance
				t.Errorf("the application has failed: %v", err)
			}
		},
	}
	rig.InBackground(t, w.Run)
	feed := b.Direct.Franz(t)
	var records int64
	copyRecord = func() {
		t.Helper()
		before := w.Commits()
		records++
		rig.Check(t, feed.ProduceSync(t.Context(), &kgo.Record{Topic: "in"}).FirstErr())
		rig.Await(t, fmt.Sprint("the copy of record ", records), func() bool { return w.Commits() > before })
	}
	finish = func() {
		output := txnworker.Topic{Broker: string(b.Direct), Name: "out", Partitions: 1}
		rig.Retry(t, "one copy of each record", func() error { return output.Check(t.Context(), []int64{records}) })
	}
	return copyRecord, finish
}
