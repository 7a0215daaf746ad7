//go:build linux

package main

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	// consumerInterval is short, so that waiting for heartbeats does not hide the servers' own time.
	consumerInterval    = 100 * time.Millisecond
	partitionsPerMember = 10
	// sweepSize is the number of connections that one goroutine serves. A goroutine for each would take more of the
	// shared cores than kcoord does.
	sweepSize = 32
)

// consumers measures groups of KIP-848. With the default of -members, 100 members converge, and 1,000 are assigned.
func (b *bench) consumers() {
	b.common = rig.Settings{}.WithHeartbeats(consumerInterval).WithSessions(session)
	servers := b.pairWithOwnKafka(1)
	results := comparisonOf(servers)
	b.compare(results, servers, load{name: "Consumer heartbeat", warmup: b.minorWarmup, batch: min(sweepSize, b.connections), prepare: b.prepareHeartbeats})

	size := max(2, b.members/1000)
	var topics []string
	addTopic := func() {
		topics = append(topics, b.newName())
		for _, broker := range slices.Compact([]*rig.Broker{servers[0].broker, servers[1].broker}) { // two kcoords share one
			b.awaitTopic(broker, topics[len(topics)-1], size*partitionsPerMember)
		}
	}
	addTopic()
	b.compareTimes(results, servers, "Convergence", b.minorWarmup/3, func(s *server) func() error { return b.prepareConvergence(s, topics, size) })
	for len(topics) < 10 {
		addTopic()
	}
	for _, assignor := range []string{"uniform", "range"} {
		b.compareTimes(results, servers, "Assignment by "+assignor, b.minorWarmup/12, func(s *server) func() error {
			return b.prepareAssignment(s, topics, 10*size, assignor)
		})
	}
	for _, s := range servers { // a Kafka with so many partitions would start slowly
		s.kill()
	}
	b.startWithMembers(results, b.pairWithOwnKafka(1))
	results.print(b.out)
}

// awaitTopic creates a topic, and waits until the broker has opened its partitions.
func (b *bench) awaitTopic(broker *rig.Broker, name string, partitions int) {
	b.create(broker, kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: int32(partitions), ReplicationFactor: 1})
	req := &kmsg.ListOffsetsRequest{Version: 1, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: name}}}
	for p := range int32(partitions) {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p, Timestamp: -1})
	}
	rig.Retry(b.t, "the partitions of topic "+name, func() error {
		resp, err := rig.Ask[*kmsg.ListOffsetsResponse](broker.Direct, req)
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
			}
		}
		return err
	})
}

// newConsumers returns the members of a group. They have not joined, and their ids are as long as Java's.
func newConsumers(group string, count int, topics ...string) []*rawclient.Member {
	members := make([]*rawclient.Member, count)
	for i := range members {
		members[i] = &rawclient.Member{Group: group, ID: fmt.Sprintf("member-%015d", i), Topics: topics}
	}
	return members
}

func beat(conn *rawclient.Conn, m *rawclient.Member) error {
	return retry(func() error { return m.Heartbeat(conn) })
}

func beatAll(conn *rawclient.Conn, members []*rawclient.Member) error {
	for _, m := range members {
		if err := beat(conn, m); err != nil {
			return err
		}
	}
	return nil
}

// steadyMember repeats one heartbeat, and expects the same bytes in each response.
type steadyMember struct {
	conn              *rawclient.Conn
	request, response []byte
}

// prepareHeartbeats forms stable groups. Each member has its own connection, with one request in flight.
func (b *bench) prepareHeartbeats(s *server) (sweeps []operation, _ func() error) {
	batch := min(sweepSize, b.connections)
	var steady []steadyMember
	for len(steady) < b.connections {
		members, conn := newConsumers(b.newName(), groupSize, topic), b.connect(s)
		b.checkServer(s, retry(func() error { return rawclient.Stabilize(conn, members) }))
		for _, m := range members {
			one := steadyMember{conn: b.connect(s), request: rawclient.Formatter.AppendRequest(nil, m.Request(), 1)}
			b.checkServer(s, one.learnResponse(m))
			steady = append(steady, one)
		}
	}
	for members := range slices.Chunk(steady[:b.connections/batch*batch], batch) {
		sweeps = append(sweeps, func() error { return sweep(members) })
	}
	return sweeps, nil
}

func (m *steadyMember) learnResponse(member *rawclient.Member) (err error) {
	if err := cmp.Or(m.conn.SetDeadline(time.Now().Add(session)), m.conn.Send(member.Request())); err != nil {
		return err
	}
	if m.response, err = rawclient.ReadResponse(m.conn.In); err != nil {
		return err
	}
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	if err := rawclient.Parse(m.response, rawclient.ConsumerHeartbeatVersion, resp); err != nil || resp.ErrorCode != 0 || resp.MemberEpoch != member.Epoch {
		return fmt.Errorf("a member of a stable group got %+v: %w", resp, err)
	}
	return nil
}

// sweep sends a heartbeat on each connection, and then reads the responses.
func sweep(members []steadyMember) error {
	for _, m := range members {
		if _, err := m.conn.Write(m.request); err != nil {
			return err
		}
	}
	for _, m := range members {
		const sizeField = 4
		frame, err := m.conn.In.Peek(sizeField + len(m.response))
		if err != nil {
			return err
		}
		if !bytes.Equal(frame[sizeField:], m.response) {
			return fmt.Errorf("the response to a heartbeat has changed from %x to %x", m.response, frame[sizeField:])
		}
		_, _ = m.conn.In.Discard(len(frame)) // the bytes are buffered
	}
	return nil
}

// compareTimes is like compare, for a task that runs once in each round.
func (b *bench) compareTimes(results *table, servers []*server, name string, warmup time.Duration, prepare func(*server) (task func() error)) {
	tasks := make([]func() error, len(servers))
	for i, s := range servers {
		tasks[i] = prepare(s)
		b.checkServer(s, tasks[i]())
		for began := time.Now(); s.isKafka && time.Since(began) < warmup; {
			b.checkServer(s, tasks[i]())
		}
	}
	for round := range b.rounds {
		for position := range servers {
			i := (round + position) % len(servers)
			syscall.Sync()
			began, cpu := time.Now(), b.cpuTime(servers[i])
			b.checkServer(servers[i], tasks[i]())
			results.add(name+" (ms)", i, milliseconds(time.Since(began)))
			results.add(name+", CPU (ms)", i, milliseconds(b.cpuTime(servers[i])-cpu))
		}
	}
}

// prepareConvergence returns a task in which all members of a new group join at once. They send heartbeats at the
// interval, and acknowledge assignments at once. The task ends when each member has acknowledged its share.
func (b *bench) prepareConvergence(s *server, topics []string, size int) func() error {
	conns := map[string]*rawclient.Conn{}
	for _, m := range newConsumers("", size) {
		conns[m.ID] = b.connect(s)
	}
	return func() error {
		var mu sync.Mutex
		ready := map[*rawclient.Member]bool{} // members that have their share
		converged := make(chan struct{})
		finish := sync.OnceFunc(func() { close(converged) })
		began := time.Now()
		return each(newConsumers(b.newName(), size, topics...), func(m *rawclient.Member) error {
			defer finish() // after an error
			for time.Since(began) < rawclient.ResponseTimeout {
				if err := beat(conns[m.ID], m); err != nil {
					return err
				}
				mu.Lock()
				delete(ready, m)
				if !m.MustAck && m.Partitions() == partitionsPerMember {
					ready[m] = true
				}
				if len(ready) == size {
					finish()
				}
				mu.Unlock()
				if m.MustAck {
					continue
				}
				select {
				case <-converged:
					return nil
				case <-time.After(consumerInterval):
				}
			}
			return fmt.Errorf("%s does not converge", m.Group)
		})
	}
}

// prepareAssignment forms a large group, and returns a task that replaces a member. The task ends when the new member
// has the epoch of the new target assignment, which the server has then computed and stored.
func (b *bench) prepareAssignment(s *server, topics []string, size int, assignor string) func() error {
	conn, members := b.connect(s), newConsumers(b.newName(), size, topics...)
	for _, m := range members {
		m.Assignor = &assignor
	}
	b.checkServer(s, beatAll(conn, members))
	described, err := rawclient.DescribeConsumerGroup(conn, members[0].Group)
	b.checkServer(s, err)
	epoch, replaced := described.Epoch, 0
	return func() error {
		m := members[replaced%size]
		m.Epoch = -1
		if err := beat(conn, m); err != nil {
			return err
		}
		replaced++
		epoch += 2
		m.ID, m.Epoch = fmt.Sprintf("member-%015d", size+replaced), 0
		for began := time.Now(); time.Since(began) < rawclient.ResponseTimeout; time.Sleep(backoff) {
			if err := beat(conn, m); err != nil || m.Epoch >= epoch {
				return err
			}
		}
		return fmt.Errorf("%s does not reach epoch %d", m.Group, epoch)
	}
}

// startWithMembers stores as many members as -members says. Then it kills each server, and measures the time from its
// launch until it accepts a member's heartbeat.
func (b *bench) startWithMembers(results *table, servers []*server) {
	const storedSize = 10
	for i, s := range servers {
		prefix, groups := b.newName(), make([][]*rawclient.Member, max(1, b.members/storedSize))
		for g := range groups {
			groups[g] = newConsumers(fmt.Sprintf("%s-%06d", prefix, g), storedSize, topic)
		}
		var joins []operation
		for share := range slices.Chunk(groups, len(groups)/b.connections+1) {
			conn := b.connect(s)
			joins = append(joins, func() error { return beatAll(conn, slices.Concat(share...)) })
		}
		b.checkServer(s, each(joins, func(join operation) error { return join() }))
		for range b.repeats {
			s.kill()
			began := b.relaunch(s)
			conn := b.connect(s)
			for g, members := range groups[:min(sampledGroups, len(groups))] {
				b.checkServer(s, beat(conn, members[storedSize-1]))
				if g == 0 {
					results.add("After a start, the first group is served (s)", i, time.Since(began).Seconds())
				}
			}
			results.add(fmt.Sprint("After a start, ", sampledGroups, " groups are served (s)"), i, time.Since(began).Seconds())
		}
		s.kill()
	}
}
