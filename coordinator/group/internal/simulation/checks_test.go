package simulation

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/coordinator/shard/shardtest"
	"github.com/kcoord/kcoord/storage"
)

// claim says that a member owned a partition in an epoch.
type claim struct {
	client       *client
	member       string
	epoch        int32
	partition    partition
	isSuperseded bool // another member got the partition later
}

// epochOf returns a member's epoch or generation at the coordinator, and false if the group has no such member.
func (w *world) epochOf(member string) (int32, bool) {
	o := call[group.Observed](w, group.Observe{Group: groupID})
	if o.Consumer == nil {
		return o.Generation, slices.ContainsFunc(o.Members, func(m kmsg.DescribeGroupsResponseGroupMember) bool { return m.MemberID == member })
	}
	for _, m := range o.Consumer.Members {
		if m.MemberID == member {
			return m.MemberEpoch, true
		}
	}
	return 0, false
}

// hasLease reports whether the client knows, without asking, that none of its timeouts has passed.
func (c *client) hasLease() bool { return c.w.Now.Before(c.settled.Add(timeout)) }

// isFenced reports whether the coordinator has removed the client, and had the right to. A static member of the classic
// protocol that misses a rebalance stays in the group, but its generation is fenced.
func (c *client) isFenced() bool {
	if c.hasLease() {
		return false
	}
	epoch, isMember := c.w.epochOf(c.id)
	return !isMember || c.isClassic && c.instance != nil && epoch != c.epoch
}

// checkOwner checks that no other client uses the partitions of c, and records its claims.
func (w *world) checkOwner(c *client) {
	if c.isFenced() {
		return
	}
	for _, p := range c.assigned.sorted() {
		for _, other := range w.running() {
			if other == c || !other.owned[p] || !w.exists(p) {
				continue
			}
			if !other.isFenced() {
				w.t.Fatalf("%s and %s own %v", c.name, other.name, p)
			}
			if other.isClassic { // Kafka's client gives up its partitions when its own timeout passes
				other.dropAll()
				other.mustJoin = true
			}
		}
		latest := claim{client: c, member: c.id, epoch: c.epoch, partition: p}
		isKnown := false
		for _, earlier := range w.claims {
			if earlier.partition == p && earlier.client != c {
				earlier.isSuperseded = true
			}
			isKnown = isKnown || *earlier == latest
		}
		if !isKnown {
			w.claims = append(w.claims, &latest)
		}
	}
}

// checkCommit commits with a claim, as its owner or as a zombie would.
func (w *world) checkCommit(cl claim, transactional bool) {
	c, p := cl.client, cl.partition
	if !w.exists(p) {
		return
	}
	epoch, isMember := w.epochOf(cl.member)
	offset := int64(w.requests)
	code := w.commit(cl, offset, transactional)
	c.logf("commits %v in epoch %d (transactional: %t): %s", p, cl.epoch, transactional, shardtest.CodeName(code))
	isOwner := slices.Contains(w.clients[:], c) && c.owned[p] && c.epoch == cl.epoch && c.hasLease()
	switch {
	case code != 0 && isOwner && !c.isClassic:
		w.t.Fatalf("the owner of %v cannot commit", p)
	case code == 0 && !isMember:
		w.t.Fatalf("%s has committed, but is no member", c.name)
	case code == 0 && cl.isSuperseded && cl.epoch != epoch: // with the current epoch, Kafka accepts any partition
		w.t.Fatalf("%s in epoch %d has committed %v as its former owner", c.name, epoch, p)
	case code == 0:
		w.offsets[fmt.Sprint(p.topic, p.index)] = offset
	}
}

func (w *world) commit(cl claim, offset int64, transactional bool) (code int16) {
	p := cl.partition
	if !transactional {
		return call[*kmsg.OffsetCommitResponse](w, group.Commit{OffsetCommitRequest: &kmsg.OffsetCommitRequest{
			Version: 9, Group: groupID, MemberID: cl.member, Generation: cl.epoch, InstanceID: cl.client.instance, RetentionTimeMillis: -1,
			Topics: []kmsg.OffsetCommitRequestTopic{{
				Topic: p.topic, TopicID: p.id, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: p.index, Offset: offset}},
			}},
		}}).Topics[0].Partitions[0].ErrorCode
	}
	producer := offset
	code = call[group.TxnCommitted](w, group.TxnCommit{HasMember: true, TxnOffsetCommitRequest: &kmsg.TxnOffsetCommitRequest{
		Version: 5, Group: groupID, MemberID: cl.member, Generation: cl.epoch, InstanceID: cl.client.instance, ProducerID: producer,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: p.topic, TopicID: p.id, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: p.index, Offset: offset}},
		}},
	}}).Topics[0].Partitions[0].ErrorCode
	call[group.Marked](w, group.Marker{Producer: producer, Commit: true})
	return code
}

// checkStored checks the offsets, and compares the live state with a replay of the whole log.
func (w *world) checkStored() {
	r := kmsg.NewOffsetFetchRequestGroup()
	r.Group = groupID
	got := map[string]int64{}
	for _, t := range call[*kmsg.OffsetFetchResponseGroup](w, group.Fetch{OffsetFetchRequestGroup: &r}).Topics {
		for _, p := range t.Partitions {
			got[fmt.Sprint(t.Topic, p.Partition)] = p.Offset
		}
	}
	if !maps.Equal(got, w.offsets) {
		w.t.Fatalf("the offsets are %v, want %v", got, w.offsets)
	}
	replayed := state.NewGroups()
	if err := w.Replay(func(at storage.Offset, r *state.Record) { replayed.Apply(at, r) }); err != nil {
		w.t.Fatal(err)
	}
	if live, want := shardtest.Dump(w.Machine.(*group.Machine)), shardtest.Dump(replayed); live != want {
		w.t.Fatalf("live:\n%s\nreplayed:\n%s", live, want)
	}
}

// unsettled says why the group has not converged. It returns "" if each subscribed partition is with one subscriber,
// and the group is stable.
func (w *world) unsettled() string {
	unowned := partitions{}
	for _, c := range w.running() {
		maps.Copy(unowned, c.subscribed())
	}
	for _, c := range w.running() {
		if !c.owned.within(c.subscribed()) || !c.owned.within(unowned) {
			return fmt.Sprintf("%s owns %v", c.name, c.owned.sorted())
		}
		if c.isBusy() {
			return c.name + " is busy"
		}
		if epoch, isMember := w.epochOf(c.id); !isMember || epoch != c.epoch {
			return fmt.Sprintf("%s is in epoch %d, and at the coordinator in %d", c.name, c.epoch, epoch)
		}
		maps.DeleteFunc(unowned, func(p partition, _ bool) bool { return c.owned[p] })
	}
	if len(unowned) > 0 {
		return fmt.Sprintf("nobody owns %v", unowned.sorted())
	}
	o := call[group.Observed](w, group.Observe{Group: groupID})
	if len(o.Members) != len(w.running()) || len(o.Members) > 0 && o.State != "Stable" {
		return fmt.Sprintf("the group is %s with %d members", o.State, len(o.Members))
	}
	return ""
}
