package restored_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/adoption/mirror"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/wait"
)

var g, x = entity.Name{Kind: entity.Group, ID: "g"}, entity.Name{Kind: entity.Txn, ID: "x"}

func TestNewerOffsetsCount(t *testing.T) {
	for name, c := range map[string]struct {
		own, copied, there, want offsets
		age                      time.Duration // of the broker's commits at the restore
		deniesLog, isBypassed    bool
	}{
		"a reset":                    {own: offsets{0: 1000}, copied: offsets{0: 1000}, there: offsets{0: 100}, want: offsets{0: 100}},
		"progress":                   {own: offsets{0: 100}, copied: offsets{0: 100}, there: offsets{0: 5000, 1: 7}, want: offsets{0: 5000, 1: 7}},
		"a stale copy":               {own: offsets{0: 1000}, copied: offsets{0: 100}, there: offsets{0: 100}, age: time.Hour, want: offsets{0: 1000}},
		"a reset to the noted copy":  {own: offsets{0: 1000}, copied: offsets{0: 0}, there: offsets{0: 0}, want: offsets{0: 0}},
		"a bypass before the backup": {own: offsets{0: 200}, copied: offsets{0: 100}, there: offsets{0: 5000}, age: time.Hour, want: offsets{0: 200}, isBypassed: true},
		"a note, no times":           {own: offsets{0: 100}, copied: offsets{0: 100}, there: offsets{0: 5000}, deniesLog: true, want: offsets{0: 5000}},
		"a copy from before a reset": {own: offsets{0: 100}, copied: offsets{0: 1000}, there: offsets{0: 1000}, want: offsets{0: 100}},
		"a reset to a noted offset":  {own: offsets{0: 9, 1: 9}, copied: offsets{0: 9, 1: 0}, there: offsets{0: 0, 1: 0}, want: offsets{0: 0, 1: 0}},
		"no group":                   {own: offsets{0: 100}, copied: offsets{0: 100}, want: offsets{0: 100}},
		"a negative offset":          {own: offsets{0: 100}, copied: offsets{0: 100}, there: offsets{0: -1}, want: offsets{0: 100}, isBypassed: true},
		"a missing offset":           {own: offsets{0: 1, 1: 1}, copied: offsets{0: 1, 1: 1}, there: offsets{0: 5}, want: offsets{0: 5, 1: 1}},
		"no note, a later reset":     {own: offsets{0: 1000}, there: offsets{0: 100}, want: offsets{0: 100}},
		"no note, an import":         {own: offsets{0: 1000, 1: 0}, there: offsets{0: 100, 1: 100}, age: time.Hour, want: offsets{0: 1000, 1: 0}},
		"no note, no times":          {own: offsets{0: 1000, 1: 0}, there: offsets{0: 100, 1: 100}, deniesLog: true, want: offsets{0: 100, 1: 0}, isBypassed: true},
	} {
		inWorld(t, name, func(w *world) {
			w.backUp("g", c.own, c.copied)
			w.restore(func(b *broker) {
				b.offsets["g"], b.committed, b.deniesLog = c.there, time.Now().Add(-c.age), c.deniesLog
			})
			w.expectOffsets("g", c.want)
			status, err := w.Inspect(w.t.Context(), g)
			if foreign := mirror.Unnoted(status.Records[mirror.Label], nil, listOf(c.there)); err != nil || len(foreign) > 0 != c.isBypassed {
				w.t.Errorf("the mirror must not replace %v: %v", foreign, err)
			}
			w.expectEnd()
		})
	}
}

// The mirror has read offset 100 before the commit of 101, and has written it after that commit.
func TestACopyThatFollowsTheLatestCommit(t *testing.T) {
	for name, c := range map[string]struct {
		afterWrite time.Duration // of the broker's latest commit
		want       int64
	}{"the copy": {0, 101}, "a later reset": {time.Millisecond, 100}} {
		inWorld(t, name, func(w *world) {
			w.backUp("g", offsets{0: 101}, nil)
			written := time.Now().Add(100 * time.Millisecond)
			note := mirror.Covering(nil, listOf(offsets{0: 100}), listOf(offsets{0: 100}))
			note = binary.AppendVarint(note[:len(note)-1], written.UnixMilli()) // replaces the last field
			w.store(g, ownership.Write{Name: g, Records: []ownership.Record{{Label: mirror.Label, Value: note}}})
			w.restore(func(b *broker) { b.offsets["g"], b.committed = offsets{0: 100}, written.Add(c.afterWrite) })
			w.expectOffsets("g", offsets{0: c.want})
		})
	}
}

func TestWrongClocksSkipNothing(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for name, c := range map[string]struct{ copied, there, want offsets }{
		"a reset":                    {offsets{0: 50}, offsets{0: 5}, offsets{0: 5}},
		"a reset to the noted copy":  {offsets{0: 5}, offsets{0: 5}, offsets{0: 5}},
		"a reset without a note":     {nil, offsets{0: 5}, offsets{0: 5}},
		"a copy from before a reset": {offsets{0: 90}, offsets{0: 90}, offsets{0: 50}},
		"a new partition":            {offsets{0: 50}, offsets{0: 50, 1: 7}, offsets{0: 50, 1: 7}},
	} {
		for _, ahead := range []time.Duration{time.Minute, -time.Minute, year, -year} {
			inWorld(t, fmt.Sprint(name, " ", ahead), func(w *world) {
				w.backUp("g", offsets{0: 50}, nil)
				if note := mirror.Covering(nil, listOf(c.copied), listOf(c.copied)); note != nil {
					note = binary.AppendVarint(note[:len(note)-1], time.Now().UnixMilli()) // the time of the write
					w.store(g, ownership.Write{Name: g, Records: []ownership.Record{{Label: mirror.Label, Value: note}}})
				}
				w.restore(func(b *broker) { b.offsets["g"], b.committed = c.there, time.Now().Add(-ahead) })
				w.ConfigureMirror(coordinator.MirrorConfig{Enabled: true, Interval: time.Second, Rate: 250})
				w.expectOffsets("g", c.want)
			})
		}
	}
}

func TestLatestLogIgnoresLaggingCopy(t *testing.T) {
	for name, c := range map[string]struct{ there, want offsets }{
		"the noted copy":                   {offsets{0: 5}, offsets{0: 50}},
		"a reset that the node has missed": {offsets{0: 3}, offsets{0: 3}},
	} {
		inWorld(t, name, func(w *world) {
			w.backUp("g", offsets{0: 50}, offsets{0: 5})
			w.isLatest = true
			w.restore(func(b *broker) { b.offsets["g"], b.committed = c.there, time.Now().Add(time.Hour) })
			w.expectOffsets("g", c.want)
		})
	}
}

func TestNewerOffsetsDoNotExpireWithTheRestoredGroup(t *testing.T) {
	inWorld(t, "classic", func(w *world) {
		m := w.joinClassic("")
		w.commit("g", m.MemberID, m.Generation, offsets{0: 1})
		do[any](w, group.Leave{LeaveGroupRequest: &kmsg.LeaveGroupRequest{Group: "g", Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.MemberID}}}})
		<-time.After(23 * time.Hour)
		w.restore(func(b *broker) { b.offsets["g"], b.committed = offsets{0: 5}, time.Now() })
		<-time.After(3 * time.Hour)
		w.expectOffsets("g", offsets{0: 5})
	})
}

func TestEqualOffsetsDoNotExpireWithTheRestoredGroup(t *testing.T) {
	inWorld(t, "without members", func(w *world) {
		w.backUp("g", offsets{0: 1, 1: 1}, offsets{0: 1, 1: 1})
		<-time.After(23 * time.Hour)
		w.restore(func(b *broker) { b.offsets["g"], b.committed = offsets{0: 1, 1: 5}, time.Now() })
		<-time.After(3 * time.Hour)
		w.expectOffsets("g", offsets{0: 1, 1: 5})
	})
}

func TestGroupInUseStaysAtTheBroker(t *testing.T) {
	for _, move := range []ownership.Move{
		{},
		{To: ownership.Broker, Phase: "drain", Serves: ownership.Kcoord},
		{To: ownership.Broker, Phase: "flush"},
		{To: ownership.Kcoord, Phase: "release", Serves: ownership.Kcoord},
	} {
		for _, hasMembers := range []bool{true, false} {
			inWorld(t, fmt.Sprint(move.Phase, "/members=", hasMembers), func(w *world) {
				w.backUp("g", offsets{0: 100}, offsets{0: 100})
				if move.Phase != "" {
					w.store(g, ownership.Log{Name: g, Move: move})
				}
				w.restore(func(b *broker) { b.offsets["g"], b.members["g"] = offsets{0: 5000}, hasMembers })
				w.expectEnd()
				w.restart()
				if !hasMembers {
					w.expectOffsets("g", offsets{0: 5000})
					return
				}
				w.expectOwner(g, ownership.Broker)
			})
		}
	}
}

func TestWhichGroupsAreInUse(t *testing.T) {
	consumers := func(member string) clustertest.Group {
		return clustertest.Group{Type: cluster.ConsumerGroup, Topic: "t", Members: []clustertest.Member{{MemberID: member}}}
	}
	for name, c := range map[string]struct {
		there      clustertest.Group
		hidesTopic bool
		want       ownership.Owner
	}{
		"a consumer":              {there: consumers("client"), want: ownership.Broker},
		"a hidden consumer":       {there: consumers("client"), hidesTopic: true, want: ownership.Broker},
		"the mirror's visitor":    {there: consumers("kcoord-mirror"), want: ownership.Kcoord},
		"an empty consumer group": {there: clustertest.Group{Type: cluster.ConsumerGroup}, want: ownership.Kcoord},
		"an empty streams group":  {there: clustertest.Group{Type: cluster.StreamsGroup}, want: ownership.Broker},
		"an empty share group":    {there: clustertest.Group{Type: cluster.ShareGroup}, want: ownership.Broker},
		"pending offsets":         {there: clustertest.Group{HasPending: true}, want: ownership.Broker},
	} {
		inWorld(t, name, func(w *world) {
			w.backUp("g", offsets{0: 100}, offsets{0: 100})
			w.restore(func(b *broker) {
				b.offsets["g"], b.groups, b.hidesTopic = offsets{0: 100}, map[string]clustertest.Group{"g": c.there}, c.hidesTopic
			})
			w.expectEnd()
			w.expectOwner(g, c.want)
			isOnlyThere := c.there.Type == cluster.StreamsGroup || c.there.Type == cluster.ShareGroup
			if status, err := w.Inspect(w.t.Context(), g); err != nil || status.IsGuarded != isOnlyThere {
				w.t.Errorf("%+v, %v", status, err)
			}
		})
	}
}

// The note of a deleted group would make the mirror delete the only copy.
func TestGiveBackThatHadDeletedTheGroup(t *testing.T) {
	inWorld(t, "delete", func(w *world) {
		w.backUp("g", offsets{0: 100}, offsets{0: 100})
		do[any](w, group.Delete{Group: "g"})
		w.store(g, ownership.Log{Name: g, Move: ownership.Move{To: ownership.Broker, Phase: "delete"}})
		w.restore(func(b *broker) { b.offsets["g"], b.isDown = offsets{0: 100}, true })
		w.restore(func(b *broker) { b.isDown = false })
		w.expectOwner(g, ownership.Broker)
	})
}

func TestDeletedGroup(t *testing.T) {
	for name, c := range map[string]struct{ there, want offsets }{"stays deleted": {offsets{0: 100}, offsets{}}, "was used again": {offsets{0: 5}, offsets{0: 5}}} {
		inWorld(t, name, func(w *world) {
			w.backUp("g", offsets{0: 100}, offsets{0: 100})
			do[any](w, group.Delete{Group: "g"})
			w.restore(func(b *broker) { b.offsets["g"] = c.there })
			w.expectOffsets("g", c.want)
		})
	}
}

func TestNamesWaitForTheBrokerAcrossRestarts(t *testing.T) {
	inWorld(t, "down", func(w *world) {
		w.backUp("g", offsets{0: 1000}, offsets{0: 1000})
		w.restore(func(b *broker) { b.offsets["g"], b.isDown = offsets{0: 100}, true })
		w.expectHeld("g")
		<-time.After(time.Minute)
		w.expectLog("a restored group waits until it can be compared with the broker")
		w.restart()
		w.expectHeld("g")
		w.change(func(b *broker) { b.isDown = false })
		w.expectOffsets("g", offsets{0: 100})
		w.expectEnd()
		w.expectLog("all restored groups and transactional ids have been compared")

		w.commit("g", "", -1, offsets{0: 200})
		w.change(func(b *broker) { b.offsets["g"] = offsets{0: 7} })
		w.restart()
		w.expectOffsets("g", offsets{0: 200})
	})
}

func TestBrokersWithoutInternalTopics(t *testing.T) {
	for _, copied := range []offsets{nil, {0: 1000}} {
		inWorld(t, fmt.Sprint("a starting broker, copied: ", copied), func(w *world) {
			w.backUp("g", offsets{0: 1000}, copied)
			w.restore(func(b *broker) { b.offsets["g"], b.lacksTopics, b.isStarting = offsets{0: 5}, true, copied == nil })
			w.expectHeld("g")
			w.change(func(b *broker) { b.lacksTopics = false })
			w.expectOffsets("g", offsets{0: 5})
		})
	}
	inWorld(t, "a new cluster that cannot create them", func(w *world) {
		w.backUp("g", offsets{0: 1000}, offsets{0: 1000})
		w.restore(func(b *broker) { b.lacksTopics = true })
		w.ConfigureMirror(coordinator.MirrorConfig{Interval: time.Second, Rate: 250})
		w.expectOffsets("g", offsets{0: 1000})
	})
	inWorld(t, "the mirror has never worked", func(w *world) {
		w.backUp("g", offsets{0: 1000}, nil)
		w.initProducer()
		w.restore(func(b *broker) { b.lacksTopics = true })
		w.expectOffsets("g", offsets{0: 1000})
		w.expectOwner(x, ownership.Kcoord)
	})
}

func TestAccountWithoutRights(t *testing.T) {
	inWorld(t, "it never had them", func(w *world) {
		w.backUp("g", offsets{0: 1000}, nil)
		w.initProducer()
		w.restore(func(b *broker) { b.deniesNames = true })
		w.expectOffsets("g", offsets{0: 1000})
		w.expectOwner(x, ownership.Kcoord)
		w.expectLog("kcoord cannot ask the broker about this restored group")
		w.expectLog("kcoord cannot ask the broker about this restored transactional id")
	})
	for _, isGranted := range []bool{true, false} {
		for _, ofTopic := range []bool{true, false} {
			inWorld(t, fmt.Sprint("granted again=", isGranted, "/topic=", ofTopic), func(w *world) {
				w.backUp("g", offsets{0: 1000}, offsets{0: 1000})
				w.restore(func(b *broker) { b.offsets["g"], b.deniesNames, b.hidesTopic = offsets{0: 100}, !ofTopic, ofTopic })
				w.expectHeld("g")
				w.expectLog("set offsets.mirror.enable=false")
				if isGranted {
					w.change(func(b *broker) { b.deniesNames, b.hidesTopic = false, false })
					w.expectOffsets("g", offsets{0: 100})
				} else {
					w.ConfigureMirror(coordinator.MirrorConfig{Interval: time.Second, Rate: 250})
					w.expectOffsets("g", offsets{0: 1000})
				}
			})
		}
	}
}

func TestManyNames(t *testing.T) {
	const groups = 300
	id := func(i int) string { return fmt.Sprintf("g%04d", i) }
	inWorld(t, "those in use come first", func(w *world) {
		for i := range groups {
			w.backUp(id(i), offsets{0: 1000}, offsets{0: 1000})
		}
		w.restore(func(b *broker) {
			for i := range groups {
				b.offsets[id(i)] = offsets{0: 100}
			}
		})
		began := time.Now()
		for _, i := range []int{groups - 1, groups - 2} { // the last ones of both shards
			w.expectOffsets(id(i), offsets{0: 100})
		}
		if took := time.Since(began); took > 20*time.Millisecond {
			w.t.Errorf("two groups have waited for %v", took)
		}
		w.expectEnd()
		w.change(func(b *broker) {
			b.isDown = true
			if w.mostInFlight > 100 {
				w.t.Errorf("%d requests were in flight", w.mostInFlight)
			}
		})
		for i := range groups {
			w.expectOffsets(id(i), offsets{0: 100})
		}
	})
	inWorld(t, "those that wait do not stay in memory", func(w *world) {
		for i := range groups {
			w.backUp(id(i), offsets{0: 1000}, offsets{0: 1000})
		}
		w.restore(func(b *broker) { b.offsets[id(0)], b.isDown = offsets{0: 100}, true })
		<-time.After(20 * time.Second)
		if resident := w.Stats().Resident; resident > groups {
			w.t.Errorf("%d groups and offsets are in memory", resident)
		}
		w.expectHeld(id(0))
		w.change(func(b *broker) { b.isDown = false })
		w.expectOffsets(id(0), offsets{0: 100})
		w.expectEnd()
	})
	inWorld(t, "those that wait do not block the others", func(w *world) {
		for i := range 200 {
			w.backUp(id(i), offsets{0: 1000}, offsets{0: 1000})
		}
		w.backUp("last", offsets{0: 1000}, nil)
		w.restore(func(b *broker) { b.deniesNames = true })
		<-time.After(time.Minute)
		if status, err := w.Inspect(w.t.Context(), entity.Name{ID: "last"}); status.Owner != ownership.Kcoord || len(w.Moves()) == 0 {
			w.t.Errorf("the last group belongs to %s, and %d groups are shown as waiting: %v", status.Owner, len(w.Moves()), err)
		}
	})
}

func (w *world) initProducer() txn.Producer {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = new("x"), 60_000
	resp, err := wait.Reply(context.Background(), func(reply func(txn.Response, error)) { w.Txn(txn.Init{InitProducerIDRequest: req}, reply) })
	w.must(err)
	r := resp.(*kmsg.InitProducerIDResponse)
	w.must(kerr.ErrorForCode(r.ErrorCode))
	return txn.Producer{ID: txn.ProducerID(r.ProducerID), Epoch: txn.Epoch(r.ProducerEpoch)}
}

func (w *world) storedTxn(req txn.Request) txn.Response {
	resp, err := wait.Reply(context.Background(), func(reply func(txn.Response, error)) { w.StoredTxn(req, reply) })
	w.must(err)
	return resp
}

func TestTransactionalIDs(t *testing.T) {
	type there = kmsg.DescribeTransactionsResponseTransactionState
	for name, c := range map[string]struct {
		wasTaken bool // from the producer 900 in epoch 4
		waited   bool // the take needed no fence
		there    *there
		want     ownership.Owner
	}{
		"only in kcoord":                        {want: ownership.Kcoord},
		"given back":                            {there: &there{ProducerID: 900, State: "Empty"}, want: ownership.Broker},
		"taken":                                 {wasTaken: true, there: &there{ProducerID: 900, ProducerEpoch: 5, State: "Empty"}, want: ownership.Kcoord},
		"taken, and given back":                 {wasTaken: true, there: &there{ProducerID: 900, ProducerEpoch: 6, State: "Empty"}, want: ownership.Broker},
		"taken, and retired":                    {wasTaken: true, there: &there{ProducerID: 900, ProducerEpoch: 7, State: "Empty", TimeoutMillis: 1}, want: ownership.Kcoord},
		"taken with a response":                 {wasTaken: true, waited: true, there: &there{ProducerID: 900, ProducerEpoch: 4, State: "CompleteCommit"}, want: ownership.Kcoord},
		"taken with a response, and given back": {wasTaken: true, waited: true, there: &there{ProducerID: 900, ProducerEpoch: 5, State: "Empty"}, want: ownership.Broker},
		"taken, and used":                       {wasTaken: true, there: &there{ProducerID: 900, ProducerEpoch: 5, State: "Ongoing"}, want: ownership.Broker},
	} {
		inWorld(t, name, func(w *world) {
			if c.wasTaken {
				former := txn.Former{Producer: txn.Producer{ID: 900, Epoch: 4}, Status: state.CompleteCommit}
				w.storedTxn(txn.Adopt{TransactionalID: "x", Former: former, Timeout: time.Minute, Next: txn.Producer{ID: 500, Epoch: 1}})
				w.storedTxn(txn.NoteMove{TransactionalID: "x", IsTold: c.waited})
			}
			p := w.initProducer()
			added := w.storedTxn(txn.AddImplicit{TransactionalID: "x", Producer: p, Topics: []txn.Topic{{Name: txn.OffsetsTopic, Partitions: []int32{0}}}})
			if added != (txn.Result{}) {
				w.t.Fatalf("no transaction has begun: %v", added)
			}
			w.restore(func(b *broker) {
				if c.there != nil {
					b.txns["x"] = *c.there
				}
			})
			w.expectOwner(x, c.want)
			w.expectEnd()
			w.restart()
			if c.want == ownership.Kcoord {
				w.initProducer()
				return
			}
			w.expectOwner(x, ownership.Broker)
			if w.storedTxn(txn.NoteMove{TransactionalID: "x"}).(txn.MoveNotes).NeedsKcoord {
				w.t.Error("the id still needs kcoord")
			}
			living := txn.Producer{ID: 900, Epoch: txn.Epoch(c.there.ProducerEpoch)}
			for producer, want := range map[txn.Producer]int16{living: 0, p: kerr.ProducerFenced.Code} {
				if got := w.storedTxn(txn.Pass{TransactionalID: "x", Producer: producer, Action: txn.ActCommit, Version: 2}).(txn.Passage); got.Code != want {
					w.t.Errorf("producer %v gets the code %d, want %d", producer, got.Code, want)
				}
			}
		})
	}
	inWorld(t, "an unfinished take does not fence the living producer", func(w *world) {
		w.store(x, ownership.Log{Name: x, Move: ownership.Move{To: ownership.Kcoord, Phase: "fence"}})
		w.restore(func(b *broker) { b.txns["x"] = there{ProducerID: 900, State: "Ongoing"} })
		w.expectOwner(x, ownership.Broker)
		w.expectEnd()
	})
}

// joinClassic lets the static member pod-0 join the group g.
func (w *world) joinClassic(id string) *kmsg.JoinGroupResponse {
	joined := do[*kmsg.JoinGroupResponse](w, group.Join{JoinGroupRequest: &kmsg.JoinGroupRequest{
		Group: "g", MemberID: id, InstanceID: new("pod-0"), ProtocolType: "connect", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "p"}},
		SessionTimeoutMillis: 600_000, RebalanceTimeoutMillis: 600_000,
	}})
	do[any](w, group.Sync{SyncGroupRequest: &kmsg.SyncGroupRequest{Group: "g", MemberID: joined.MemberID, Generation: joined.Generation}})
	return joined
}

// heartbeat sends a heartbeat of a static member of the consumer group g.
func (w *world) heartbeat(instance, id string, epoch int32) *group.ConsumerReply {
	return do[*group.ConsumerReply](w, group.ConsumerHeartbeat{ConsumerGroupHeartbeatRequest: &kmsg.ConsumerGroupHeartbeatRequest{
		Group: "g", MemberID: id, InstanceID: &instance, MemberEpoch: epoch, SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}})
}

func TestRestoredMembersLockNobodyOut(t *testing.T) {
	backups := map[string]func(w *world) (zombie string, generation int32){
		"consumer group": func(w *world) (string, int32) {
			w.heartbeat("pod-1", "gone", 0)
			return "old", w.heartbeat("pod-0", "old", 0).MemberEpoch
		},
		"classic group": func(w *world) (string, int32) { m := w.joinClassic(""); return m.MemberID, m.Generation },
		"no group":      func(*world) (string, int32) { return "old", 1 },
	}
	living := map[string]func(w *world){
		"consumer": func(w *world) {
			if code := w.heartbeat("pod-0", "new", 9).ErrorCode; code != kerr.UnknownMemberID.Code {
				w.t.Errorf("its heartbeat gets %v", kerr.ErrorForCode(code))
			}
			if r := w.heartbeat("pod-0", "new", 0); r.ErrorCode != 0 || len(r.Assignment.Topics) != 1 || len(r.Assignment.Topics[0].Partitions) != 2 {
				w.t.Errorf("it does not get all partitions: %v, %+v", kerr.ErrorForCode(r.ErrorCode), r.Assignment)
			}
		},
		"classic": func(w *world) {
			began := time.Now()
			if code := w.joinClassic("new").ErrorCode; code != kerr.UnknownMemberID.Code {
				w.t.Errorf("its first join gets %v", kerr.ErrorForCode(code))
			}
			if r := w.joinClassic(""); r.ErrorCode != 0 || time.Since(began) > time.Second {
				w.t.Errorf("after %v, its second join gets %v", time.Since(began), kerr.ErrorForCode(r.ErrorCode))
			}
		},
	}
	for backup, fill := range backups {
		for protocol, comeBack := range living {
			for _, isAlone := range []bool{false, true} {
				inWorld(t, fmt.Sprint(backup, "/", protocol, "/alone=", isAlone), func(w *world) {
					zombie, generation := fill(w)
					w.isAlone = isAlone
					w.restore(func(*broker) {})
					w.restart()
					code := w.commit("g", zombie, generation, offsets{0: 1})
					if code == 0 {
						w.t.Error("a restored member has committed")
					}
					comeBack(w)
				})
			}
		}
	}
}
