//go:build linux

package main

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

// storedPartitions is the number of offsets in each group that -offsets fills.
const storedPartitions = 100

var errWrongOffset = errors.New("wrong offset")

// group is a group without members. Its commits are numbered from 1.
type group struct {
	name               string
	seed               uint32
	sent, acknowledged int64 // numbers of the latest commits
	// byPartition has the number of each partition's acknowledged commit. It is nil while all have the same one.
	byPartition []int64

	producer producerID // only if the name is also a transactional id
}

func newGroup(prefix string, number int) *group {
	name := fmt.Sprintf("%s-%07d", prefix, number)
	return &group{name: name, seed: crc32.ChecksumIEEE([]byte(name))}
}

// offset has the number of its commit in the upper half. The lower half varies, because equal offsets would compress
// too well.
func (g *group) offset(commit int64, partition int32) int64 {
	const scatter = 2654435761 // Knuth's multiplicative hash
	return commit<<32 | int64(g.seed*uint32(partition+1)*scatter)
}

// offsetClient is a connection that commits and fetches the offsets of its own groups in turn.
type offsetClient struct {
	conn   *rawclient.Conn
	prefix string
	groups []*group
	next   int

	partitions    []kmsg.OffsetCommitRequestTopicPartition // commitRequest has some of them
	commitRequest *kmsg.OffsetCommitRequest
	fetchRequest  *kmsg.OffsetFetchRequest
	committer     *exchange[*kmsg.OffsetCommitResponse]
}

type offsetClients []*offsetClient

// newOffsetClients spreads new groups over connections. Each connection gets at least one.
func (b *bench) newOffsetClients(s *server, connections, groups, partitions int) offsetClients {
	prefix, clients := b.newName(), make(offsetClients, connections)
	for i := range clients {
		commit := rawclient.CommitRequest("", "", -1, topic, 0, partitions, 0, new(""))
		clients[i] = &offsetClient{
			conn: b.connect(s), prefix: prefix, commitRequest: commit, committer: newExchange(commit, firstCommitError),
			fetchRequest: rawclient.FetchRequest("", topic, 0, partitions), partitions: slices.Clone(commit.Topics[0].Partitions),
		}
	}
	clients.grow(max(groups, connections))
	return clients
}

func firstCommitError(resp *kmsg.OffsetCommitResponse) (code int16) {
	for _, p := range resp.Topics[0].Partitions {
		code = cmp.Or(code, p.ErrorCode)
	}
	return code
}

// grow adds groups until the clients have this many.
func (clients offsetClients) grow(groups int) {
	for i := clients.size(); i < groups; i++ {
		c := clients[i%len(clients)]
		c.groups = append(c.groups, newGroup(c.prefix, i))
	}
}

func (clients offsetClients) prefix() string { return clients[0].prefix }

func (clients offsetClients) size() (groups int) {
	for _, c := range clients {
		groups += len(c.groups)
	}
	return groups
}

// store commits as many offsets as -offsets says.
func (b *bench) store(s *server) offsetClients {
	clients := b.newOffsetClients(s, b.connections, b.offsets/storedPartitions, storedPartitions)
	b.checkServer(s, clients.fill())
	return clients
}

func (c *offsetClient) nextGroup() *group {
	c.next = (c.next + 1) % len(c.groups)
	return c.groups[c.next]
}

func (c *offsetClient) commit(g *group) error { return c.commitSome(g, samePartitions) }

// commitSome commits the partitions of a shape, and at least one.
func (c *offsetClient) commitSome(g *group, s shape) error {
	g.sent++
	sent := c.commitRequest.Topics[0].Partitions[:0]
	for i, p := range c.partitions {
		if s.has(g, p.Partition) || len(sent) == 0 && i == len(c.partitions)-1 {
			p.Offset = g.offset(g.sent, p.Partition)
			sent = append(sent, p)
		}
	}
	if len(sent) < len(c.partitions) && g.byPartition == nil {
		g.byPartition = slices.Repeat([]int64{g.acknowledged}, len(c.partitions))
	}
	c.commitRequest.Group, c.commitRequest.Topics[0].Partitions = g.name, sent
	if err := c.committer.once(c.conn); err != nil {
		return fmt.Errorf("committing for %s: %w", g.name, err)
	}
	if len(sent) == len(c.partitions) {
		g.acknowledged, g.byPartition = g.sent, nil
		return nil
	}
	for _, p := range sent {
		g.byPartition[p.Partition] = g.sent
	}
	return nil
}

// fetch checks that no offset is older than the acknowledged one. After commits of all partitions, they must be from one commit.
func (c *offsetClient) fetch(g *group) error {
	c.fetchRequest.Groups[0].Group = g.name
	resp, err := rawclient.Do(c.conn, c.fetchRequest, kmsg.NewPtrOffsetFetchResponse())
	if err != nil {
		return err
	}
	topics := resp.Groups[0].Topics
	if len(topics) != 1 || len(topics[0].Partitions) != len(c.partitions) {
		return cmp.Or(kerr.ErrorForCode(resp.Groups[0].ErrorCode), fmt.Errorf("%w: %s lacks partitions", errWrongOffset, g.name))
	}
	commit, acknowledged := topics[0].Partitions[0].Offset>>32, g.acknowledged
	for _, p := range topics[0].Partitions {
		if code := cmp.Or(resp.Groups[0].ErrorCode, p.ErrorCode); code != 0 {
			return fmt.Errorf("fetching for %s: %w", g.name, kerr.ErrorForCode(code))
		}
		if g.byPartition != nil {
			commit, acknowledged = p.Offset>>32, g.byPartition[p.Partition]
		}
		if commit < acknowledged || commit > g.sent || p.Offset != g.offset(commit, p.Partition) {
			return fmt.Errorf("%w: partition %d of %s has %#x, but commit %#x was acknowledged",
				errWrongOffset, p.Partition, g.name, p.Offset, acknowledged)
		}
	}
	return nil
}

// groupRequest is commit or fetch.
type groupRequest func(*offsetClient, *group) error

// forAllGroups sends a request once for each group.
func (clients offsetClients) forAllGroups(request groupRequest) error {
	return each(clients, func(c *offsetClient) error {
		for _, g := range c.groups {
			if err := retry(func() error { return request(c, g) }); err != nil {
				return err
			}
		}
		return nil
	})
}

func (clients offsetClients) fill() error   { return clients.forAllGroups((*offsetClient).commit) }
func (clients offsetClients) verify() error { return clients.forAllGroups((*offsetClient).fetch) }

func (clients offsetClients) operations(request groupRequest) (all []operation) {
	for _, c := range clients {
		all = append(all, func() error {
			g := c.nextGroup()
			return retry(func() error { return request(c, g) })
		})
	}
	return all
}

// reconnect replaces the connections.
func (clients offsetClients) reconnect(s *server) error {
	return each(clients, func(c *offsetClient) error {
		conn, err := s.dial()
		if err == nil {
			_ = c.conn.Close()
			*c.conn = *conn // the cleanup closes the new one
		}
		return err
	})
}

// offsetLoad commits for all groups once, and then repeats a request.
func (b *bench) offsetLoad(verb string, request groupRequest, partitions int, warmup time.Duration) load {
	return load{name: fmt.Sprint(verb, " of ", partitions), warmup: warmup, awaitsCompilers: true, prepare: func(s *server) ([]operation, func() error) {
		clients := b.newOffsetClients(s, b.connections, b.groups, partitions)
		b.checkServer(s, clients.fill())
		return clients.operations(request), clients.verify
	}}
}

func (b *bench) commitLoad(partitions int, warmup time.Duration) load {
	return b.offsetLoad("Commit", (*offsetClient).commit, partitions, warmup)
}

func (b *bench) commits() {
	loads := []load{b.commitLoad(b.partitions[0], b.warmup)}
	for _, partitions := range b.partitions[1:] {
		loads = append(loads, b.commitLoad(partitions, b.minorWarmup))
	}
	b.report(b.pairWithSharedKafka(), loads...)
}

func (b *bench) fetches() {
	l := b.offsetLoad("Fetch", (*offsetClient).fetch, b.partitions[0], b.minorWarmup)
	l.hasEqualRate = true
	b.report(b.pairWithSharedKafka(), l)
}
