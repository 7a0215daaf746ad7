package demo

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// member is a consumer of the group. It uses franz-go like any application.
type member struct {
	name   string
	client *kgo.Client
	ledger *ledger

	mu              sync.Mutex
	assigned        map[int32]bool
	commitCtx       context.Context // context of the commit in flight
	cancelCommitCtx context.CancelFunc

	end  context.CancelFunc
	done sync.WaitGroup
}

// perPoll is the highest number of records that a member consumes before it commits. It is small, so that there are
// many commits.
const perPoll = 5

func newMember(name, address string, l *ledger) (*member, error) {
	m := &member{name: name, ledger: l, assigned: map[int32]bool{}}
	change := func(owned bool) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(_ context.Context, _ *kgo.Client, which map[string][]int32) {
			m.mu.Lock()
			defer m.mu.Unlock()
			for _, p := range which[topic] {
				m.assigned[p] = owned
			}
		}
	}
	client, err := kgo.NewClient(
		kgo.SeedBrokers(address), kgo.ClientID(name),
		kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.Balancers(kgo.CooperativeStickyBalancer()),
		kgo.FetchMaxPartitionBytes(batchBytes),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit(),
		kgo.OnPartitionsAssigned(change(true)), kgo.OnPartitionsRevoked(change(false)), kgo.OnPartitionsLost(change(false)),
	)
	if err != nil {
		return nil, fmt.Errorf("demo: member %s: %w", name, err)
	}
	ctx, end := context.WithCancel(context.Background())
	m.client, m.end = client, end
	m.allowCommits()
	m.done.Go(func() { m.run(ctx) })
	return m, nil
}

// run consumes records and commits them until the member is stopped. It does not start before commits are allowed:
// until then, a partition could move to another member, which would consume the uncommitted records again. A failed
// commit is not repeated, because later commits replace it.
func (m *member) run(ctx context.Context) {
	for m.ledger.waitOpen(ctx) {
		records := m.client.PollRecords(ctx, perPoll).Records()
		m.ledger.consumed(records)
		if !m.ledger.waitOpen(ctx) {
			return
		}
		if len(records) == 0 {
			continue
		}
		m.mu.Lock()
		commit := m.commitCtx
		m.mu.Unlock()
		m.ledger.send(records)
		m.ledger.complete(records, m.client.CommitRecords(commit, records...))
	}
}

// cancelCommit cancels a commit in flight. Otherwise the client would retry the commit.
func (m *member) cancelCommit() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cancelCommitCtx()
}

func (m *member) allowCommits() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.commitCtx, m.cancelCommitCtx = context.WithCancel(context.Background())
}

// owned returns the number of partitions that are assigned to the member.
func (m *member) owned() (n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, yes := range m.assigned {
		if yes {
			n++
		}
	}
	return n
}

func (m *member) stop() {
	m.end()
	m.cancelCommit()
	m.done.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second) // kcoord may not be running
	defer cancel()
	_ = m.client.LeaveGroupContext(ctx) // an error does not matter: the group is no longer needed
	m.client.CloseAllowingRebalance()
}
