package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// member is a member of a good group. The goroutine of goodClients.run writes to the member's connection, and the
// goroutine of receive reads from it.
type member struct {
	goodClients *goodClients
	group, id   string
	generation  int32 // or the member epoch
	protocol    rig.Protocol
	from, n     int // first partition and number of partitions
	w           *rawclient.Conn
	out         []byte

	mu     sync.Mutex
	flight []sent // requests in flight, in order
	next   int64  // next offset to commit
	acked  int64  // last acknowledged offset
}

// sent is a request in flight.
type sent struct {
	kind   kind
	at     time.Time
	offset int64
	tally  *tally // measurements of the phase in which it was sent
}

// join joins the group until it has the expected number of members, and then syncs.
func (m *member) join(ctx context.Context, addr string, size int) (err error) {
	if m.w, err = rawclient.Dial(addr); err != nil {
		return err
	}
	for began := time.Now(); ctx.Err() == nil; {
		resp, err := rawclient.Do(m.w, rawclient.JoinRequest(m.group, m.id, session), kmsg.NewPtrJoinGroupResponse())
		if err != nil {
			return fmt.Errorf("soak: joining %s: %w", m.group, err)
		}
		switch err := kerr.ErrorForCode(resp.ErrorCode); {
		case errors.Is(err, kerr.MemberIDRequired):
			m.id = resp.MemberID
			continue
		case mayJoinAgain(ctx, err, began):
			continue
		case err != nil:
			return fmt.Errorf("soak: joining %s: %w", m.group, err)
		}
		m.generation = resp.Generation
		members := resp.Members
		if resp.LeaderID == m.id && len(members) < size {
			continue // a member is missing: join again, so that all members rejoin
		}
		synced, err := rawclient.Do(m.w, rawclient.SyncRequest(m.group, m.id, m.generation, members), kmsg.NewPtrSyncGroupResponse())
		if err != nil {
			return fmt.Errorf("soak: syncing %s: %w", m.group, err)
		}
		switch err := kerr.ErrorForCode(synced.ErrorCode); {
		case errors.Is(err, kerr.RebalanceInProgress):
			continue
		case err != nil:
			return fmt.Errorf("soak: syncing %s: %w", m.group, err)
		}
		return m.w.SetDeadline(time.Time{})
	}
	return ctx.Err()
}

// mayJoinAgain reports whether a member should repeat a join that has failed, and pauses if so. kcoord answers NOT_COORDINATOR
// for a new group if a busy broker does not say in time whether it has that group.
func mayJoinAgain(ctx context.Context, err error, began time.Time) bool {
	return errors.Is(err, kerr.NotCoordinator) && time.Since(began) < rawclient.ResponseTimeout && pause(ctx, 100*time.Millisecond)
}

// joinConsumerGroup lets all members of a group join with the consumer protocol.
func joinConsumerGroup(ctx context.Context, addr string, members []*member) (err error) {
	consumers := make([]*rawclient.Member, len(members))
	for i, m := range members {
		if m.w, err = rawclient.Dial(addr); err != nil {
			return err
		}
		m.id, m.protocol = fmt.Sprint("member-", i), rig.Consumer
		consumers[i] = &rawclient.Member{Group: m.group, ID: m.id, Topics: []string{topicName}}
	}
	err = rawclient.Stabilize(members[0].w, consumers)
	for began := time.Now(); mayJoinAgain(ctx, err, began); {
		err = rawclient.Stabilize(members[0].w, consumers)
	}
	if err != nil {
		return fmt.Errorf("soak: %w", err)
	}
	for i, m := range members {
		m.generation = consumers[i].Epoch
	}
	return members[0].w.SetDeadline(time.Time{})
}

func (m *member) sendHeartbeat() {
	if m.protocol == rig.Consumer {
		m.send((&rawclient.Member{Group: m.group, ID: m.id, Epoch: m.generation}).Request(), sent{kind: heartbeat})
		return
	}
	req := kmsg.NewPtrHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.Generation = rawclient.HeartbeatVersion, m.group, m.id, m.generation
	m.send(req, sent{kind: heartbeat})
}

func (m *member) commit() {
	m.next++
	m.send(rawclient.CommitRequest(m.group, m.id, m.generation, topicName, m.from, m.n, m.next, nil), sent{kind: commit, offset: m.next})
}

func (m *member) fetch() {
	m.send(rawclient.FetchRequest(m.group, topicName, m.from, m.n), sent{kind: fetch})
}

func (m *member) send(req kmsg.Request, s sent) {
	m.out = rawclient.Formatter.AppendRequest(m.out[:0], req, 1)
	s.tally = m.goodClients.tally.Load()
	m.mu.Lock()
	s.at = time.Now()
	m.flight = append(m.flight, s)
	m.mu.Unlock()
	if _, err := m.w.Write(m.out); err != nil {
		m.goodClients.fail(fmt.Errorf("%s of %s: %w", s.kind, m.group, err))
	}
}

// receive reads responses until the connection ends.
func (m *member) receive() {
	for {
		b, err := rawclient.ReadResponse(m.w.In)
		if err != nil {
			m.goodClients.fail(fmt.Errorf("the connection of a member of %s: %w", m.group, err))
			return
		}
		now := time.Now()
		m.mu.Lock()
		if len(m.flight) == 0 {
			m.mu.Unlock()
			m.goodClients.fail(fmt.Errorf("a member of %s got a response without a request", m.group))
			return
		}
		s := m.flight[0]
		m.flight = append(m.flight[:0], m.flight[1:]...)
		acked := m.acked
		m.mu.Unlock()
		if s.tally != nil {
			s.tally.add(s.kind, now.Sub(s.at))
		}
		if err := m.checkResponse(s, b, acked); err != nil {
			m.goodClients.fail(fmt.Errorf("%s of %s: %w", s.kind, m.group, err))
		}
	}
}

// checkResponse checks a response. The parameter acked is the offset that was acknowledged before. A fetch must return
// this offset or a later one.
func (m *member) checkResponse(s sent, b []byte, acked int64) error {
	switch {
	case s.kind == heartbeat && m.protocol == rig.Consumer:
		resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
		err := errors.Join(rawclient.Parse(b, rawclient.ConsumerHeartbeatVersion, resp), kerr.ErrorForCode(resp.ErrorCode))
		if err == nil && (resp.MemberEpoch != m.generation || resp.Assignment != nil) {
			err = fmt.Errorf("the group has rebalanced from epoch %d to %d", m.generation, resp.MemberEpoch)
		}
		return err
	case s.kind == heartbeat:
		resp := kmsg.NewPtrHeartbeatResponse()
		err := rawclient.Parse(b, rawclient.HeartbeatVersion, resp)
		return errors.Join(err, kerr.ErrorForCode(resp.ErrorCode))
	case s.kind == commit:
		resp := kmsg.NewPtrOffsetCommitResponse()
		err := rawclient.Parse(b, rawclient.CommitVersion, resp)
		parts := 0
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				parts++
				err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
			}
		}
		if err == nil && parts != m.n {
			err = fmt.Errorf("%d partitions instead of %d", parts, m.n)
		}
		if err == nil {
			m.mu.Lock()
			m.acked = s.offset
			m.mu.Unlock()
		}
		return err
	}
	resp := kmsg.NewPtrOffsetFetchResponse()
	err := rawclient.Parse(b, rawclient.FetchVersion, resp)
	parts := 0
	for _, g := range resp.Groups {
		err = errors.Join(err, kerr.ErrorForCode(g.ErrorCode))
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				parts++
				if err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode)); err == nil && p.Offset < acked {
					err = fmt.Errorf("the offset is %d, but %d was acknowledged", p.Offset, acked)
				}
			}
		}
	}
	if err == nil && parts != m.n {
		err = fmt.Errorf("%d partitions instead of %d", parts, m.n)
	}
	return err
}
