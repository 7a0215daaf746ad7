//go:build linux

package main

import (
	"cmp"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// Each of the exporter's groups reads one topic.
const groupsPerTopic, exportedPartitions = 50, 4

// exporter measures the requests of a lag exporter. kcoord takes the groups from a Kafka, which keeps their mirror. So both
// answer about the same groups, and kcoord's CPU time includes that of its questions to this Kafka.
func (b *bench) exporter() {
	broker := b.startTxnBroker(rig.Settings{"transaction.partition.verification.enable": "false"})
	kafka := kafkaServer(broker)
	clients := b.storeWithTopics(kafka, 10*b.groups)
	kcoord := kcoordServer("kcoord", b.startKcoord(broker, 1, ""))
	kcoord.mirrorBroker = broker
	b.awaitFirstRead(kcoord.kcoord)
	b.checkServer(kcoord, adminCommand(kcoord, "groups", "take", "--yes", clients.prefix()+".*")())

	var names []string
	for _, c := range clients {
		for _, g := range c.groups {
			names = append(names, g.name)
		}
	}
	suffix := ", " + formatCount(len(names)) + " groups"
	fetchAll := &kmsg.OffsetFetchRequest{Version: rawclient.FetchVersion}
	var fetchEach []kmsg.Request
	for _, name := range names {
		fetch := rawclient.FetchRequest(name, "", 0, 0)
		fetchAll.Groups, fetchEach = append(fetchAll.Groups, fetch.Groups...), append(fetchEach, fetch)
	}
	b.report([]*server{kafka, kcoord},
		exporterLoad(b, "One OffsetFetch for all"+suffix, len(names), readFetched, fetchAll),
		exporterLoad(b, "One OffsetFetch for each"+suffix, len(names), readFetched, fetchEach...),
		exporterLoad(b, "ListGroups"+suffix, len(names), readListed, &kmsg.ListGroupsRequest{Version: 4}),
		exporterLoad(b, "DescribeGroups"+suffix, len(names), readDescribed, &kmsg.DescribeGroupsRequest{Version: 5, Groups: names}),
	)
}

// storeWithTopics creates a topic for each groupsPerTopic groups, and commits the groups' offsets.
func (b *bench) storeWithTopics(s *server, groups int) offsetClients {
	topics := make([]string, max(groups/groupsPerTopic, 1))
	for i := range topics {
		topics[i] = fmt.Sprint("exported-", i)
		b.create(s.broker, kmsg.CreateTopicsRequestTopic{Topic: topics[i], NumPartitions: exportedPartitions, ReplicationFactor: 1})
	}
	clients := b.newOffsetClients(s, b.connections, groups, exportedPartitions)
	b.checkServer(s, clients.forAllGroups(func(c *offsetClient, g *group) error {
		c.commitRequest.Topics[0].Topic = topics[g.seed%uint32(len(topics))]
		return c.commit(g)
	}))
	return clients
}

// exporterLoad sends requests one after the other over one connection. Together they are one operation, and must show all groups.
// The function read returns the number of complete groups in a response, and its first error code.
func exporterLoad[T kmsg.Response](b *bench, name string, groups int, read func(T) (int, int16), requests ...kmsg.Request) load {
	errorCode := func(resp T) int16 {
		_, code := read(resp)
		return code
	}
	return load{name: name, warmup: b.minorWarmup, awaitsCompilers: true, prepare: func(s *server) ([]operation, func() error) {
		conn := b.connect(s)
		exchanges := make([]*exchange[T], len(requests))
		for i, req := range requests {
			exchanges[i] = newExchange(req, errorCode)
		}
		export := func() error {
			for _, e := range exchanges {
				if err := e.send(conn); err != nil {
					return err
				}
			}
			return nil
		}
		verify := func() error {
			shown := 0
			for _, req := range requests {
				resp, err := ask(conn, req, errorCode)
				if err != nil {
					return err
				}
				count, _ := read(resp)
				shown += count
			}
			if shown != groups {
				return fmt.Errorf("%s: the responses show %d groups", name, shown)
			}
			return nil
		}
		return []operation{export}, verify
	}}
}

func readFetched(resp *kmsg.OffsetFetchResponse) (groups int, code int16) {
	for _, g := range resp.Groups {
		code = cmp.Or(code, g.ErrorCode)
		if len(g.Topics) == 1 && len(g.Topics[0].Partitions) == exportedPartitions {
			groups++
		}
	}
	return groups, code
}

func readListed(resp *kmsg.ListGroupsResponse) (groups int, code int16) {
	return len(resp.Groups), resp.ErrorCode
}

func readDescribed(resp *kmsg.DescribeGroupsResponse) (groups int, code int16) {
	for _, g := range resp.Groups {
		code = cmp.Or(code, g.ErrorCode)
		if g.State == "Empty" {
			groups++
		}
	}
	return groups, code
}
