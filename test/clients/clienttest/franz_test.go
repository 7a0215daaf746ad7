package clienttest

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// franz returns franz-go with the protocol of a Kafka version. If version is empty, it uses the newest one.
func franz(name, version string) library {
	var opts []kgo.Opt
	if version != "" {
		opts = append(opts, kgo.MaxVersions(kversion.FromString(version)))
	}
	static := version != "1.0" // static members need JoinGroup v5 of Kafka 2.3
	return library{
		name: name, static: static,
		join:  func(t testing.TB, k *child, s memberConfig) member { return joinFranz(t, k, s, opts...) },
		admin: func(t testing.TB, k *child) admin { return &franzAdmin{t, kadm.NewClient(k.client()), rig.Classic} },
	}
}

// franzWith returns the newest franz-go with a group protocol.
func franzWith(p rig.Protocol) library {
	return library{
		name: "kgo-" + string(p), static: true, protocol: p,
		join:  func(t testing.TB, k *child, s memberConfig) member { return joinFranz(t, k, s, p.Franz()...) },
		admin: func(t testing.TB, k *child) admin { return &franzAdmin{t, kadm.NewClient(k.client()), p} },
	}
}

type franzMember struct {
	client *kgo.Client
	config memberConfig
	end    context.CancelFunc
	done   sync.WaitGroup
	once   sync.Once
}

func joinFranz(t testing.TB, k *child, s memberConfig, opts ...kgo.Opt) *franzMember {
	t.Helper()
	opts = append([]kgo.Opt{
		kgo.SeedBrokers(k.address), kgo.ClientID(s.client),
		kgo.ConsumerGroup(s.group), kgo.ConsumeTopics(s.topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
		kgo.HeartbeatInterval(heartbeat), kgo.SessionTimeout(session), kgo.RebalanceTimeout(rebalance),
		kgo.RetryBackoffFn(retryBackoff), kgo.MetadataMinAge(retrySoon), kgo.FetchMaxWait(10 * heartbeat),
	}, opts...)
	if s.instance != "" {
		opts = append(opts, kgo.InstanceID(s.instance))
	}
	c, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	ctx, end := context.WithCancel(context.Background())
	m := &franzMember{client: c, config: s, end: end}
	m.done.Go(func() { m.run(ctx, s.topic, s.ledger) })
	t.Cleanup(m.leave)
	return m
}

// run polls records and commits them, together with any offsets whose earlier commit failed.
func (m *franzMember) run(ctx context.Context, topic string, l *ledger) {
	for ctx.Err() == nil {
		poll, cancel := context.WithTimeout(ctx, 5*heartbeat)
		for _, r := range m.client.PollRecords(poll, 5).Records() {
			l.consumed(r.Partition, r.Offset)
		}
		cancel()
		_ = m.client.CommitUncommittedOffsets(ctx) // if this fails, the next commit includes the same offsets
		for p, o := range m.client.CommittedOffsets()[topic] {
			l.acknowledged(p, o.Offset)
		}
		m.client.AllowRebalance()
	}
}

func (m *franzMember) leave() {
	m.once.Do(func() {
		m.end()
		m.done.Wait()
		// The timeout is for the case that kcoord is not running any more.
		ctx, cancel := context.WithTimeout(context.Background(), session)
		defer cancel()
		id, _ := m.client.GroupMetadata()
		// This has no effect for static members. With the consumer protocol they must announce their absence, but
		// franz-go leaves out the instance id, which Kafka requires, too.
		if err := m.client.LeaveGroupContext(ctx); errors.Is(err, kerr.InvalidRequest) {
			_, _ = m.client.Request(ctx, &kmsg.ConsumerGroupHeartbeatRequest{
				Group: m.config.group, MemberID: id, InstanceID: &m.config.instance, MemberEpoch: -2, RebalanceTimeoutMillis: -1,
			})
		}
		m.client.CloseAllowingRebalance()
	})
}

func (m *franzMember) generation() int32 {
	_, g := m.client.GroupMetadata()
	return g
}

type franzAdmin struct {
	t        testing.TB
	c        *kadm.Client
	protocol rig.Protocol
}

func (a *franzAdmin) describe(group string) (d description, err error) {
	if a.protocol == rig.Consumer {
		return a.describeConsumerGroup(group)
	}
	groups, err := a.c.DescribeGroups(a.t.Context(), group)
	if err != nil {
		return d, err
	}
	g := groups[group]
	d.state = g.State
	for _, m := range g.Members {
		one := described{id: m.MemberID, client: m.ClientID, partitions: map[string][]int32{}}
		if m.InstanceID != nil {
			one.instance = *m.InstanceID
		}
		if c, ok := m.Assigned.AsConsumer(); ok {
			for _, t := range c.Topics {
				one.partitions[t.Topic] = t.Partitions
			}
		}
		if c, ok := m.Join.AsConsumer(); ok {
			one.subscribed, one.userData = slices.Sorted(slices.Values(c.Topics)), c.UserData
		}
		d.members = append(d.members, one)
	}
	return d, g.Err
}

func (a *franzAdmin) describeConsumerGroup(group string) (d description, err error) {
	groups, err := a.c.DescribeConsumerGroups(a.t.Context(), group)
	if err != nil {
		return d, err
	}
	g := groups[group]
	d.state = g.State
	for _, m := range g.Members {
		one := described{id: m.MemberID, client: m.ClientID, partitions: map[string][]int32{}, subscribed: m.SubscribedTopics}
		if m.InstanceID != nil {
			one.instance = *m.InstanceID
		}
		m.Assignment.Each(func(topic string, partition int32) { one.partitions[topic] = append(one.partitions[topic], partition) })
		d.members = append(d.members, one)
	}
	return d, g.Err
}

func (a *franzAdmin) list() ([]string, error) {
	groups, err := a.c.ListGroups(a.t.Context())
	return groups.Groups(), err
}

func (a *franzAdmin) commit(group, topic string, offsets map[int32]int64, metadata string) error {
	var os kadm.Offsets
	for p, o := range offsets {
		os.Add(kadm.Offset{Topic: topic, Partition: p, At: o, LeaderEpoch: -1, Metadata: metadata})
	}
	return a.c.CommitAllOffsets(a.t.Context(), group, os)
}

func (a *franzAdmin) committed(group, topic string, _ int32) (map[int32]int64, error) {
	os, err := a.c.FetchOffsets(a.t.Context(), group)
	if err != nil {
		return nil, err
	}
	m := map[int32]int64{}
	for p, o := range os[topic] {
		if o.Err != nil {
			return nil, o.Err
		}
		m[p] = o.At
	}
	return m, nil
}

func (a *franzAdmin) metadata(group, topic string, partition int32) (string, error) {
	os, err := a.c.FetchOffsets(a.t.Context(), group)
	if err != nil {
		return "", err
	}
	o, _ := os.Lookup(topic, partition)
	return o.Metadata, o.Err
}

func (a *franzAdmin) deleteOffset(group, topic string, partition int32) error {
	var set kadm.TopicsSet
	set.Add(topic, partition)
	rs, err := a.c.DeleteOffsets(a.t.Context(), group, set)
	if err != nil {
		return err
	}
	return rs.Error()
}

func (a *franzAdmin) deleteGroup(group string) error {
	r, err := a.c.DeleteGroup(a.t.Context(), group)
	if err != nil {
		return err
	}
	return r.Err
}

func (a *franzAdmin) remove(group, instance string) error {
	rs, err := a.c.LeaveGroup(a.t.Context(), kadm.LeaveGroup(group).InstanceIDs(instance))
	if err != nil {
		return err
	}
	return rs.Error()
}
