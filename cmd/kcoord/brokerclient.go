package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/check"
	"github.com/kcoord/kcoord/internal/usererror"
)

// brokerClient reads and writes the offsets of a broker's own group coordinator. It bypasses the kcoord in front of the
// broker.
type brokerClient struct {
	*kadm.Client
	client       *kgo.Client
	address      string                        // set by the user
	kcoord       *adminpb.DescribeNodeResponse // the kcoord that offsets are copied from or to
	singleBroker atomic.Bool                   // the cluster has only this broker
}

// connectBroker connects to the broker behind a kcoord.
func connectBroker(ctx context.Context, address string, kcoord *adminpb.DescribeNodeResponse) (*brokerClient, error) {
	if !isHostPort(address) {
		return nil, usererror.Errorf("%s: use the form HOST:PORT", address)
	}
	b := &brokerClient{address: address, kcoord: kcoord}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	nc, err := b.dial(ctx, "tcp", address)
	if usererror.Is(err) {
		return nil, err
	}
	if err != nil {
		return nil, usererror.Errorf("no broker responds on %s: %s", address, check.ShortError(err))
	}
	nc.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ClientID("kcoord"), kgo.RetryTimeout(5*time.Second), kgo.RequestRetries(3), kgo.Dialer(b.dial))
	if err != nil {
		return nil, usererror.Errorf("%s: %w", address, err)
	}
	b.client, b.Client = client, kadm.NewClient(client)
	m, err := b.BrokerMetadata(ctx)
	if err != nil {
		client.Close()
		return nil, usererror.Errorf("no broker responds on %s: %s", address, check.ShortError(err))
	}
	b.singleBroker.Store(len(m.Brokers) == 1)
	return b, nil
}

// dial connects to a broker of the cluster. The broker behind a sidecar advertises kcoord's address. If dial used that
// address, it would connect to kcoord, and kcoord's offsets would be copied to kcoord itself. So dial uses the address
// that the user gave.
func (b *brokerClient) dial(ctx context.Context, network, to string) (net.Conn, error) {
	if b.singleBroker.Load() {
		to = b.address
	}
	dialer := net.Dialer{Timeout: 3 * time.Second}
	nc, err := dialer.DialContext(ctx, network, to)
	if err != nil {
		return nil, err
	}
	instance, err := upstream.Instance(ctx, nc)
	if err == nil && (instance == "" || instance != b.kcoord.GetInstance()) {
		return nc, nil
	}
	nc.Close()
	switch {
	case err != nil:
		return nil, err
	case to == b.address:
		return nil, usererror.Errorf("%s is kcoord itself: use the broker's own listener (kcoord's upstream is %s)", to, b.kcoord.GetUpstream())
	case strings.HasPrefix(instance, upstream.QuorumPrefix):
		return nil, usererror.Errorf("a broker advertises its sidecar, %s: instead of %s, use a listener on which the brokers advertise their own addresses", to, b.address)
	}
	return dialer.DialContext(ctx, network, b.address)
}

// listGroups returns the selected groups that can have offsets. Share groups have none.
func (b *brokerClient) listGroups(ctx context.Context, selected func(id string) bool) ([]kadm.ListedGroup, error) {
	if err := b.awaitCoordinator(ctx); err != nil {
		return nil, err
	}
	listed, err := b.ListGroups(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot list the groups on %s: %s", b.address, check.ShortError(err))
	}
	return slices.DeleteFunc(listed.Sorted(), func(g kadm.ListedGroup) bool { return g.GroupType == "share" || !selected(g.Group) }), nil
}

// awaitCoordinator waits until the coordinator has loaded all partitions of its topic. Before that, some groups are
// missing in the response to ListGroups, although it contains no error.
func (b *brokerClient) awaitCoordinator(ctx context.Context) error {
	const topic = "__consumer_offsets"
	m, err := b.Metadata(ctx, topic)
	if err != nil {
		return fmt.Errorf("cannot list the partitions of %s on %s: %s", topic, b.address, check.ShortError(err))
	}
	partitions := len(m.Topics[topic].Partitions)
	var probes []string // one group id for each partition
	for i, found := 0, map[int]bool{}; len(found) < partitions; i++ {
		id := fmt.Sprint("kcoord-looks-for-partition-", i)
		if p := int(coordinator.ShardOf(id, partitions)); !found[p] {
			found[p] = true
			probes = append(probes, id)
		}
	}
	for id, resp := range b.FetchManyOffsets(ctx, probes...) {
		if resp.Err != nil {
			return fmt.Errorf("the coordinator on %s has not loaded partition %d of %s: %s; try again", b.address, coordinator.ShardOf(id, partitions), topic, check.ShortError(resp.Err))
		}
	}
	return nil
}

// offsets returns the committed offsets of a group. A group that does not exist has none.
func (b *brokerClient) offsets(ctx context.Context, group string) (map[topicPartition]committedOffset, error) {
	fetched, err := b.FetchOffsets(ctx, group)
	if errors.Is(err, kerr.GroupIDNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the offsets of group %q on %s: %s", group, b.address, check.ShortError(err))
	}
	offsets := map[topicPartition]committedOffset{}
	for topic, partitions := range fetched {
		for p, o := range partitions {
			if o.Err != nil {
				return nil, fmt.Errorf("cannot read the offset of group %q for %s-%d on %s: %s", group, topic, p, b.address, check.ShortError(o.Err))
			}
			if o.At >= 0 {
				offsets[topicPartition{topic, p}] = committedOffset{o.At, o.LeaderEpoch, o.Metadata}
			}
		}
	}
	return offsets, nil
}

// commit commits a plan's offsets like a consumer that is not a member of the group.
func (b *brokerClient) commit(ctx context.Context, plan *adminpb.OffsetsPlan) error {
	offsets := kadm.Offsets{}
	for _, c := range plan.GetChanges() {
		epoch := int32(-1)
		if c.LeaderEpoch != nil {
			epoch = c.GetLeaderEpoch()
		}
		offsets.Add(kadm.Offset{Topic: c.GetTopic(), Partition: c.GetPartition(), At: c.GetNew(), LeaderEpoch: epoch, Metadata: c.GetMetadata()})
	}
	committed, err := b.CommitOffsets(ctx, plan.GetGroup(), offsets)
	if err == nil {
		err = committed.Error()
	}
	if err != nil {
		return refusal{fmt.Errorf("%s refused the offsets of group %q (does the group still have members?): %s", b.address, plan.GetGroup(), check.ShortError(err))}
	}
	return nil
}
