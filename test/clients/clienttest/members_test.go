package clienttest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	topic      = "orders"
	partitions = 6
	records    = 20 // number of records in each partition
)

// group is a group under test. Its state is read with the library's own admin API.
type group struct {
	t       *testing.T
	id      string
	library library
	kcoord  *child
	admin   admin
	ledger  *ledger
	members map[string]member // members by client id
}

func newGroup(t *testing.T, l library, k *child) *group {
	k.topic(topic, partitions, records)
	return &group{t: t, id: "group-" + l.name, library: l, kcoord: k, admin: l.admin(t, k), ledger: newLedger(), members: map[string]member{}}
}

func (g *group) join(client, instance string) {
	g.members[client] = g.library.join(g.t, g.kcoord, memberConfig{g.id, topic, client, instance, g.ledger})
}

func (g *group) leave(client string) {
	g.members[client].leave()
	delete(g.members, client)
}

func (g *group) clients() (ids []string) {
	for c := range g.members {
		ids = append(ids, c)
	}
	return slices.Sorted(slices.Values(ids))
}

// waitBalanced waits until the members share the partitions evenly.
func (g *group) waitBalanced() (d description) {
	g.t.Helper()
	rig.Retry(g.t, fmt.Sprintf("%v share the partitions", g.clients()), func() (err error) {
		if d, err = g.admin.describe(g.id); err != nil {
			return err
		}
		return d.checkBalanced(topic, partitions, g.clients()...)
	})
	return d
}

// consumed waits until all records are consumed and committed.
func (g *group) consumed(records int64) {
	g.t.Helper()
	rig.Retry(g.t, "everything is consumed", func() error { return g.ledger.allConsumed(endsAt(records)) })
	g.checkOffsets()
}

// checkOffsets checks that all acknowledged offsets are committed.
func (g *group) checkOffsets() {
	g.t.Helper()
	acked := g.ledger.ackedOffsets()
	rig.Retry(g.t, "the offsets can be fetched", func() error {
		committed, err := g.admin.committed(g.id, topic, partitions)
		if err == nil {
			if err := checkCommitted(acked, committed); err != nil {
				g.t.Fatal(err)
			}
		}
		return err
	})
}

func TestJoinAndLeave(t *testing.T) {
	t.Parallel()
	forEachLibrary(t, libraries(), func(t *testing.T, l library) {
		g := newGroup(t, l, start(t))
		g.join("anna", "")
		g.join("ben", "")
		g.waitBalanced()
		g.join("carla", "")
		g.waitBalanced()
		g.consumed(records)
		g.leave("ben")
		g.waitBalanced()
		if err := g.kcoord.produce(t.Context(), g.kcoord.client(), topic, partitions, 5); err != nil {
			t.Fatal(err)
		}
		g.consumed(records + 5)
		for _, c := range g.clients() {
			g.leave(c)
		}
		rig.Retry(t, "the group is empty", func() error {
			d, err := g.admin.describe(g.id)
			if err == nil && (d.state != "Empty" || len(d.members) > 0) {
				err = fmt.Errorf("%+v", d)
			}
			return err
		})
		g.checkOffsets()
	})
}

// TestRestartStaticMember restarts a static member like a deployment does. It must get its partitions back, and the
// group must not rebalance.
func TestRestartStaticMember(t *testing.T) {
	t.Parallel()
	static := slices.DeleteFunc(repeatedLibraries(), func(l library) bool { return !l.static })
	forEachLibrary(t, static, func(t *testing.T, l library) {
		g := newGroup(t, l, start(t))
		for _, c := range []string{"anna", "ben", "carla"} {
			g.join(c, "instance-of-"+c)
		}
		before := g.waitBalanced()
		// A member may not know its generation yet. It does after it has committed new records.
		must(t, g.kcoord.produce(t.Context(), g.kcoord.client(), topic, partitions, 5))
		g.consumed(records + 5)
		generation := g.members["anna"].generation()

		g.leave("ben")
		d, err := g.admin.describe(g.id)
		if l.protocol == rig.Consumer && d.state == "Reconciling" { // the absent member has the epoch -2
			d.state = "Stable"
		}
		if err != nil || d.checkBalanced(topic, partitions, "anna", "ben", "carla") != nil {
			t.Fatalf("a static member ended, and the group is %+v, %v", d, err)
		}
		g.join("ben", "instance-of-ben")
		rig.Retry(t, "ben is back", func() error {
			d, err := g.admin.describe(g.id)
			if err != nil {
				return err
			}
			if was, is := before.member(t, "ben"), d.member(t, "ben"); was.id == is.id {
				return fmt.Errorf("ben is still %s", is.id)
			}
			return d.checkBalanced(topic, partitions, g.clients()...)
		})
		if err := g.kcoord.produce(t.Context(), g.kcoord.client(), topic, partitions, 5); err != nil {
			t.Fatal(err)
		}
		g.consumed(records + 10)
		after := g.waitBalanced()
		for _, c := range g.clients() {
			was, is := before.member(t, c), after.member(t, c)
			if !slices.Equal(was.partitions[topic], is.partitions[topic]) || is.instance != "instance-of-"+c {
				t.Errorf("%s was %+v and is %+v", c, was, is)
			}
			if now := g.members[c].generation(); now != generation {
				t.Errorf("%s is in generation %d, it was %d", c, now, generation)
			}
		}
	})
}

// TestRemoveStaticMember removes a static member that does not return.
func TestRemoveStaticMember(t *testing.T) {
	t.Parallel()
	static := slices.DeleteFunc(newestLibraries(), func(l library) bool { return !l.static })
	forEachLibrary(t, static, func(t *testing.T, l library) {
		g := newGroup(t, l, start(t))
		for _, c := range []string{"anna", "ben"} {
			g.join(c, "instance-of-"+c)
		}
		g.waitBalanced()
		g.leave("ben")
		must(t, g.admin.(remover).remove(g.id, "instance-of-ben"))
		if err := g.admin.(remover).remove(g.id, "instance-of-ben"); err == nil {
			t.Error("a member was removed twice")
		}
		g.waitBalanced()
		g.consumed(records)
	})
}

// TestMixedLibraries runs a group with members of all three libraries, and kills kcoord.
func TestMixedLibraries(t *testing.T) {
	t.Parallel()
	g := newGroup(t, franz("kgo", ""), start(t))
	g.members["anna"] = joinFranz(t, g.kcoord, memberConfig{g.id, topic, "anna", "", g.ledger}, kgo.Balancers(kgo.RangeBalancer()))
	g.members["ben"] = joinSarama(t, g.kcoord, memberConfig{g.id, topic, "ben", "", g.ledger}, sarama.MaxVersion, func(c *sarama.Config) {
		c.Consumer.Group.Rebalance.GroupStrategies = []sarama.BalanceStrategy{sarama.NewBalanceStrategyRange()}
	})
	g.members["carla"] = joinKafkaGo(t, g.kcoord, memberConfig{g.id, topic, "carla", "", g.ledger})
	g.waitBalanced()
	g.kcoord.kill()
	g.kcoord.Start()
	if err := g.kcoord.produce(t.Context(), g.kcoord.client(), topic, partitions, 5); err != nil {
		t.Fatal(err)
	}
	g.consumed(records + 5)
	g.waitBalanced()
	for c := range g.members {
		g.leave(c)
		if len(g.members) > 0 {
			g.waitBalanced()
		}
	}
}

func (d description) member(t *testing.T, client string) described {
	t.Helper()
	for _, m := range d.members {
		if m.client == client {
			slices.Sort(m.partitions[topic])
			return m
		}
	}
	t.Fatalf("%s is not a member: %+v", client, d)
	return described{}
}
