//go:build linux

package main

import (
	"cmp"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// firstCommitLoad gives each commit a new group. kcoord keeps all of these groups. Kafka's are deleted after each turn,
// because they would fill its heap.
func (b *bench) firstCommitLoad() load {
	atKafka := map[*server]offsetClients{}
	return load{
		name: "First commit of a group", warmup: b.warmup / 2, awaitsCompilers: true, countsBackground: true,
		prepare: func(s *server) ([]operation, func() error) {
			clients := b.newOffsetClients(s, b.connections, 0, b.partitions[0])
			b.checkServer(s, clients.fill())
			if s.isKafka {
				atKafka[s] = clients
			} else {
				b.warmUpQuestions(s)
			}
			return clients.withNewGroups((*offsetClient).commitFirst), clients.verify
		},
		reset: func() {
			for s, clients := range atKafka {
				b.checkServer(s, clients.verify())
				b.checkServer(s, each(clients, (*offsetClient).deleteGroups))
				b.awaitIdle(s)
			}
			syscall.Sync()
		},
	}
}

// warmUpQuestions warms up the broker that kcoord asks about each new name. A fetch causes the same question as a commit,
// but stores nothing.
func (b *bench) warmUpQuestions(s *server) {
	fetches := b.newOffsetClients(s, b.connections, 0, 1).withNewGroups(func(c *offsetClient, g *group) error {
		c.fetchRequest.Groups[0].Group = g.name
		return send(c.conn, c.fetchRequest, func(resp *kmsg.OffsetFetchResponse) int16 { return resp.Groups[0].ErrorCode })
	})
	b.warmUp(kafkaServer(s.broker), fetches, load{name: "Questions about new groups", warmup: b.warmup / 2, awaitsCompilers: true})
}

// withNewGroups returns operations that never use a name twice.
func (clients offsetClients) withNewGroups(request groupRequest) (all []operation) {
	var number atomic.Int64
	number.Store(int64(clients.size()))
	for _, c := range clients {
		all = append(all, func() error { return request(c, newGroup(c.prefix, int(number.Add(1)))) })
	}
	return all
}

func (c *offsetClient) commitFirst(g *group) error {
	c.groups = append(c.groups, g)
	return retry(func() error { return c.commit(g) })
}

// deleteGroups deletes all groups of the client at the server, and forgets them.
func (c *offsetClient) deleteGroups() error {
	const groupsPerRequest = 500
	for some := range slices.Chunk(c.groups, groupsPerRequest) {
		req := &kmsg.DeleteGroupsRequest{Version: 2}
		for _, g := range some {
			req.Groups = append(req.Groups, g.name)
		}
		if err := send(c.conn, req, firstDeleteError); err != nil {
			return err
		}
	}
	c.groups = nil
	return nil
}

func firstDeleteError(resp *kmsg.DeleteGroupsResponse) (code int16) {
	for _, g := range resp.Groups {
		code = cmp.Or(code, g.ErrorCode)
	}
	return code
}
