package offsets

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/cli/check"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// brokerClient reads and writes the offsets of a broker's own group coordinator. It bypasses the kcoord in front of the
// broker.
type brokerClient struct {
	*kadm.Client
	raw          *kgo.Client
	account      upstream.Account
	conn         *upstream.Conn
	address      string                        // the broker's address, as the user has given it
	kcoord       *adminpb.DescribeNodeResponse // the kcoord that offsets are copied from or to
	singleBroker bool                          // the cluster has only this broker
	cluster      *cluster.Client
	leaders      []kmsg.MetadataResponseTopicPartition // the leaders of __consumer_offsets, from the first report of the broker that the field address names
}

// connectBroker connects directly to a broker, and bypasses the kcoord in front of that broker.
func connectBroker(ctx context.Context, addresses, commandConfig string, kcoord *adminpb.DescribeNodeResponse) (*brokerClient, error) {
	brokers, err := cli.ReadBrokers(addresses, commandConfig)
	if err != nil {
		return nil, err
	}
	b := &brokerClient{account: brokers.Account, kcoord: kcoord}
	for _, b.address = range brokers.Addresses {
		if _, err := b.behind(ctx, b.address); usererror.Is(err) { // ignore other errors here, because Connect reports them below
			return nil, err
		}
	}
	if b.conn, err = brokers.Connect(ctx); err != nil {
		return nil, err
	}
	b.address = b.conn.Addr
	b.singleBroker = len(b.conn.Metadata.Brokers) == 1
	options := append(b.account.ClientOptions(b.address, b.dial), kgo.ClientID("kcoord"), kgo.RetryTimeout(5*time.Second), kgo.RequestRetries(3))
	if b.raw, err = kgo.NewClient(options...); err != nil {
		b.conn.Close()
		return nil, usererror.Errorf("%s: %w", b.address, err)
	}
	b.Client, b.cluster = kadm.NewClient(b.raw), cluster.New(sender{b.raw})
	return b, nil
}

// sender implements cluster.Sender.
type sender struct{ client *kgo.Client }

func (s sender) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	if node == cluster.AnyBroker {
		return s.client.SeedBrokers()[0].RetriableRequest(ctx, req)
	}
	return s.client.Broker(int(node)).RetriableRequest(ctx, req)
}

// checked calls the function read, and fails if a former coordinator may have answered that read. This can happen because the
// client asks the broker at b.address for the coordinators, and then caches them. The argument groups lists the groups that the
// function reads. An empty list means all groups.
//
// Before the first read, checked records the leader epochs of __consumer_offsets that the broker at b.address reports. After each
// read, it fails if any broker reports a higher epoch for the groups' partitions.
func (b *brokerClient) checked(ctx context.Context, read func() error, groups ...string) error {
	if b.singleBroker {
		return read()
	}
	if err := b.noteLeaders(ctx); err != nil {
		return err
	}
	if err := read(); err != nil {
		return err
	}
	newest, _, err := b.cluster.Topic(ctx, txn.OffsetsTopic)
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.TopicAuthorizationFailed):
		return nil // skip the epoch check: an import fails anyway without the right to describe topics, and an export cannot commit at a former coordinator
	case err != nil:
		return fmt.Errorf("cannot find the coordinators on %s: %s; try again", b.address, check.ShortError(err))
	}
	for range 20 { // if the read has just created the topic, wait until the broker at b.address reports its leaders
		if err := b.noteLeaders(ctx); err != nil {
			return err
		} else if len(b.leaders) > 0 {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	for _, p := range newest.Partitions {
		isRead := len(groups) == 0 || slices.ContainsFunc(groups, func(id string) bool { return int32(coordinator.ShardOf(id, len(newest.Partitions))) == p.Partition })
		isKnown := slices.ContainsFunc(b.leaders, func(l kmsg.MetadataResponseTopicPartition) bool {
			return l.Partition == p.Partition && l.LeaderEpoch >= p.LeaderEpoch
		})
		if isRead && !isKnown {
			return cli.Refuse(fmt.Errorf("partition %d of %s has a newer leader than %s has shown: try again, or use the address of broker %d",
				p.Partition, txn.OffsetsTopic, b.address, p.Leader))
		}
	}
	return nil
}

// noteLeaders stores the leaders of the partitions of __consumer_offsets in b.leaders. It does nothing if they are already
// stored.
func (b *brokerClient) noteLeaders(ctx context.Context) error {
	if len(b.leaders) > 0 {
		return nil
	}
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(txn.OffsetsTopic)}}}
	resp, err := req.RequestWith(ctx, cluster.Broker(b.cluster, cluster.AnyBroker))
	if err != nil {
		return fmt.Errorf("cannot list the partitions of %s on %s: %s", txn.OffsetsTopic, b.address, check.ShortError(err))
	}
	for _, t := range resp.Topics {
		b.leaders = t.Partitions
	}
	return nil
}

// Close closes all connections.
func (b *brokerClient) Close() {
	b.Client.Close()
	b.conn.Close()
}

// dial connects to a broker of the cluster.
func (b *brokerClient) dial(ctx context.Context, to string) (net.Conn, error) {
	to, err := b.behind(ctx, to)
	if err != nil {
		return nil, err
	}
	return b.account.Dial(ctx, to)
}

// behind returns the address to dial for a broker's advertised address. The broker behind a sidecar advertises kcoord's address,
// and dialing that would copy kcoord's offsets to kcoord itself. So behind replaces kcoord's address with the address that the
// user has given.
func (b *brokerClient) behind(ctx context.Context, to string) (string, error) {
	if b.singleBroker {
		return b.address, nil
	}
	switch instance, err := b.account.InstanceAt(ctx, to); {
	case err != nil:
		return "", err
	case instance == "" || instance != b.kcoord.GetInstance():
		return to, nil
	case to == b.address:
		return "", usererror.Errorf("%s is kcoord itself: use the broker's own listener (kcoord's upstream is %s)", to, b.kcoord.GetUpstream())
	case strings.HasPrefix(instance, upstream.QuorumPrefix):
		return "", usererror.Errorf("a broker advertises its sidecar, %s: instead of %s, use a listener on which the brokers advertise their own addresses", to, b.address)
	}
	return b.address, nil
}

// listGroups returns the selected groups that kcoord can own. Share groups and streams groups stay with the broker.
func (b *brokerClient) listGroups(ctx context.Context, selected func(id string) bool) ([]kadm.ListedGroup, error) {
	var listed kadm.ListedGroups
	err := b.checked(ctx, func() (err error) {
		if err := b.awaitCoordinator(ctx); err != nil {
			return err
		}
		if listed, err = b.ListGroups(ctx); err != nil {
			return fmt.Errorf("cannot list the groups on %s: %s", b.address, check.ShortError(err))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(listed.Sorted(), func(g kadm.ListedGroup) bool {
		return g.GroupType == "share" || g.GroupType == "streams" || !selected(g.Group)
	}), nil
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
	var probes []string // made-up group ids, one that hashes to each partition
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

// offsets returns the committed offsets of groups, in their order. A group that does not exist has none.
func (b *brokerClient) offsets(ctx context.Context, groups []string) ([]groupOffsets, error) {
	if len(groups) == 0 {
		return nil, nil
	}
	all := make([]groupOffsets, len(groups))
	err := b.checked(ctx, func() (err error) {
		fetched := b.FetchManyOffsets(ctx, groups...)
		for i, group := range groups {
			resp, isAnswered := fetched[group]
			if !isAnswered {
				resp.Err = errors.New("the response lacks the group")
			}
			if all[i], err = b.offsetsIn(group, resp); err != nil {
				return err
			}
		}
		return nil
	}, groups...)
	return all, err
}

func (b *brokerClient) offsetsIn(group string, resp kadm.FetchOffsetsResponse) (groupOffsets, error) {
	if resp.Err != nil && !errors.Is(resp.Err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("cannot read the offsets of group %q on %s: %s", group, b.address, check.ShortError(resp.Err))
	}
	offsets := groupOffsets{}
	for topic, partitions := range resp.Fetched {
		for p, o := range partitions {
			if o.Err != nil {
				return nil, fmt.Errorf("cannot read the offset of group %q for %s-%d on %s: %s", group, topic, p, b.address, check.ShortError(o.Err))
			}
			if o.At >= 0 {
				offsets[entity.PartitionOf(topic, p)] = committedOffset{o.At, o.LeaderEpoch, o.Metadata}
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
	err := b.CommitAllOffsets(ctx, plan.GetGroup(), offsets)
	if errors.Is(err, kerr.UnknownMemberID) {
		if b.hasOnlyMirrorMember(ctx, plan.GetGroup()) {
			_, _ = cluster.MirrorHeartbeat(plan.GetGroup(), cluster.LeaveEpoch).RequestWith(ctx, b.raw) // if this leave request fails, the commit below fails too
		}
		err = b.CommitAllOffsets(ctx, plan.GetGroup(), offsets) // retry in any case: the member that kcoord adds for copying offsets may have left the group by itself
	}
	if errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.TopicAuthorizationFailed) {
		return cli.Refuse(fmt.Errorf("%s refused the offsets of group %q: use --command-config with a user that has Read on the group and its topics", b.address, plan.GetGroup()))
	}
	if err != nil {
		return cli.Refuse(fmt.Errorf("%s refused the offsets of group %q (does the group still have members?): %s", b.address, plan.GetGroup(), check.ShortError(err)))
	}
	return nil
}

// hasOnlyMirrorMember reports whether the only member of a group at the broker is the member that kcoord has added in order to
// copy offsets there. In that case no client uses the group, so an export removes kcoord's member. hasOnlyMirrorMember returns
// false if it cannot tell.
func (b *brokerClient) hasOnlyMirrorMember(ctx context.Context, group string) bool {
	p, err := cluster.PresenceOf(ctx, b.raw, group, cluster.Query{Depth: cluster.ConsumerMembers})
	return err == nil && p.HasMirrorMember() && !p.HasClients()
}
