//go:build linux

package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

const (
	groupSize = 8
	session   = 30 * time.Minute // members are silent during the turns of the other server
)

// member is a member of a classic group, with its own connection.
type member struct {
	conn       *rawclient.Conn
	group, id  string
	generation int32
	joins      int
}

func (b *bench) membership() {
	heartbeats := load{name: "Heartbeat", warmup: b.minorWarmup, awaitsCompilers: true, hasEqualRate: true}
	heartbeats.prepare = func(s *server) (all []operation, _ func() error) {
		for _, m := range slices.Concat(b.formGroups(s)...) {
			all = append(all, m.heartbeat)
		}
		return all, nil
	}
	rebalances := load{name: fmt.Sprint("Rebalance of ", groupSize), warmup: b.minorWarmup}
	rebalances.prepare = func(s *server) (all []operation, _ func() error) {
		for _, members := range b.formGroups(s) {
			all = append(all, func() error { return rebalance(members) })
		}
		return all, nil
	}
	b.report(b.pairWithSharedKafka(), heartbeats, rebalances)
}

// formGroups returns stable groups that have about as many members together as there are connections.
func (b *bench) formGroups(s *server) [][]*member {
	groups := make([][]*member, max(1, b.connections/groupSize))
	prefix := b.newName()
	for i := range groups {
		for range groupSize {
			groups[i] = append(groups[i], &member{conn: b.connect(s), group: fmt.Sprint(prefix, "-", i)})
		}
	}
	b.checkServer(s, each(groups, rebalance))
	return groups
}

// rebalance lets all members join at once, and checks that they reach the same new generation.
func rebalance(members []*member) error {
	previous := members[0].generation
	if err := each(members, (*member).rejoin); err != nil {
		return err
	}
	for _, m := range members {
		if m.generation <= previous || m.generation != members[0].generation {
			return fmt.Errorf("%s has the generations %d and %d after %d", m.group, members[0].generation, m.generation, previous)
		}
	}
	return nil
}

// rejoin joins and syncs until a generation has all members. Only a new group needs more than one attempt.
func (m *member) rejoin() error {
	for began := time.Now(); time.Since(began) < rawclient.ResponseTimeout; {
		size, err := m.joinAndSync()
		if size == groupSize || err != nil && !errors.Is(err, kerr.MemberIDRequired) && !errors.Is(err, kerr.RebalanceInProgress) {
			return err
		}
	}
	return fmt.Errorf("%s does not become stable", m.group)
}

// joinAndSync returns the number of members. The leader sends it as the length of each assignment.
func (m *member) joinAndSync() (size int, err error) {
	m.joins++
	join := rawclient.JoinRequest(m.group, m.id, session)
	// A follower starts a rebalance only if its metadata has changed.
	join.Protocols[0].Metadata = (&kmsg.ConsumerMemberMetadata{Topics: []string{topic}, UserData: fmt.Append(nil, m.joins)}).AppendTo(nil)
	joined, err := ask(m.conn, join, func(r *kmsg.JoinGroupResponse) int16 { return r.ErrorCode })
	if m.id == "" {
		m.id = joined.MemberID
	}
	if err != nil {
		return 0, err
	}
	m.generation = joined.Generation
	sync := rawclient.SyncRequest(m.group, m.id, m.generation, joined.Members)
	for i := range sync.GroupAssignment {
		sync.GroupAssignment[i].MemberAssignment = make([]byte, len(joined.Members))
	}
	synced, err := ask(m.conn, sync, func(r *kmsg.SyncGroupResponse) int16 { return r.ErrorCode })
	return len(synced.MemberAssignment), err
}

func (m *member) heartbeat() error {
	req := &kmsg.HeartbeatRequest{Version: rawclient.HeartbeatVersion, Group: m.group, MemberID: m.id, Generation: m.generation}
	return send(m.conn, req, func(r *kmsg.HeartbeatResponse) int16 { return r.ErrorCode })
}
