package scenario

import (
	"encoding/base64"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// quorum is the quorum of controllers in a scenario (KIP-853). The first leader differs between runs, so transcripts
// show names instead of node ids: L leads first, A and B follow it, M leads after L, and N and O are new nodes.
type quorum struct {
	r         *Run
	clusterID string
	nodes     []*node
	leader    *node   // the first leader
	followers []*node // of the first leader, by id
	epoch     int32   // of the latest known leader
}

type node struct {
	id   int32
	name string
	host string
	port int64
	disk [16]byte
	down bool
}

func (m *node) address() string { return net.JoinHostPort(m.host, strconv.FormatInt(m.port, 10)) }

type (
	quorumState = kmsg.DescribeQuorumResponseTopicPartition
	replica     = kmsg.DescribeQuorumResponseTopicPartitionReplicaState
)

// startQuorum starts n voters, and waits until all have caught up. The option "static" makes the voters unchangeable.
func (r *Run) startQuorum(n int, options ...string) *quorum {
	q := &quorum{r: r}
	r.quorum = q
	r.log("# a quorum of " + strings.Join(append([]string{strconv.Itoa(n)}, options...), ", "))
	q.run(append([]string{"start", strconv.Itoa(n)}, options...)...)
	q.leader = q.awaitLeader(0)
	q.setName(q.leader, "L")
	for _, m := range q.nodes {
		if m != q.leader {
			q.setName(m, string(rune('A'+len(q.followers))))
			q.followers = append(q.followers, m)
		}
	}
	r.UntilStarted("all are registered", func() bool {
		for _, m := range q.nodes {
			c := q.describeCluster(1, m, 2)
			q.clusterID = c.ClusterID
			if len(c.Brokers) != n {
				return false
			}
		}
		return true
	})
	r.Label("cluster", q.clusterID)
	q.until("all have caught up", func(s quorumState) bool {
		return len(s.CurrentVoters) == n && !slices.ContainsFunc(s.CurrentVoters,
			func(v replica) bool { return v.LastCaughtUpTimestamp <= 0 })
	})
	return q
}

// run runs a cluster command, and updates the nodes in its output. It returns the last of them.
func (q *quorum) run(args ...string) *node {
	out, err := q.r.target.Cluster(args...)
	q.r.check(err)
	var last *node
	for line := range strings.Lines(out) {
		f := strings.Fields(line)
		if len(f) != 3 {
			q.r.Fail("cluster %s: got %q, want ID HOST:PORT DIRECTORY-ID", args[0], line)
		}
		id, _ := strconv.Atoi(f[0])
		last = q.nodeByID(int32(id))
		if last == nil {
			last = &node{id: int32(id)}
			q.nodes = append(q.nodes, last)
		}
		host, port, _ := net.SplitHostPort(f[1])
		last.host, last.down = host, false
		last.port, _ = strconv.ParseInt(port, 10, 32)
		disk, _ := base64.RawURLEncoding.DecodeString(f[2])
		copy(last.disk[:], disk)
	}
	return last
}

func (q *quorum) nodeByID(id int32) *node {
	for _, m := range q.nodes {
		if m.id == id {
			return m
		}
	}
	return nil
}

// setName sets the name that the transcript shows for a node and its disk.
func (q *quorum) setName(m *node, name string) {
	if c := q.r.conns[m.name]; c != nil {
		delete(q.r.conns, m.name)
		c.name = name
		q.r.conns[name] = c
	}
	m.name = name
	q.r.labels = slices.DeleteFunc(q.r.labels, func(n label) bool { return n.value == showUUID(m.disk) })
	q.r.Label("disk of "+name, showUUID(m.disk))
}

// control runs a cluster command for one node, such as kill or pause.
func (q *quorum) control(what string, m *node, options ...string) {
	q.r.log("# " + strings.Join(append([]string{what, m.name}, options...), " "))
	if c := q.r.conns[m.name]; c != nil && what != "pause" && what != "resume" {
		c.Close()
	}
	m.down = what != "resume" && what != "start-node"
	q.run(append([]string{what, strconv.Itoa(int(m.id))}, options...)...)
}

// startObserver formats a new node without voters, and starts it.
func (q *quorum) startObserver(name string, options ...string) *node {
	q.r.log("# " + strings.Join(append([]string{"new node", name}, options...), " "))
	m := q.run(append([]string{"observer", strconv.Itoa(len(q.nodes) + 1)}, options...)...)
	q.setName(m, name)
	return m
}

// replaceDisk restarts a node with an empty disk.
func (q *quorum) replaceDisk(m *node, options ...string) {
	old := m.disk
	q.r.log("# " + strings.Join(append([]string{"new disk for", m.name}, options...), " "))
	if c := q.r.conns[m.name]; c != nil {
		c.Close()
	}
	q.run(append([]string{"observer", strconv.Itoa(int(m.id))}, options...)...)
	q.r.labels = slices.DeleteFunc(q.r.labels, func(n label) bool { return n.value == showUUID(old) })
	q.r.Label("old disk of "+m.name, showUUID(old))
	q.setName(m, m.name)
}

func (q *quorum) conn(m *node) *Conn { return q.r.ConnTo(m.name, m.address()) }

func describeQuorumRequest() *kmsg.DescribeQuorumRequest {
	req := kmsg.NewPtrDescribeQuorumRequest()
	t := kmsg.NewDescribeQuorumRequestTopic()
	t.Topic = "__cluster_metadata"
	t.Partitions = append(t.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	req.Topics = append(req.Topics, t)
	return req
}

func (q *quorum) describe(version int16, m *node) quorumState {
	resp := Do[*kmsg.DescribeQuorumResponse](q.conn(m), version, describeQuorumRequest())
	if len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1 {
		return resp.Topics[0].Partitions[0]
	}
	return quorumState{}
}

// describeCluster asks a node for its brokers (endpoint type 1) or controllers (2).
func (q *quorum) describeCluster(version int16, m *node, endpoints int8) *kmsg.DescribeClusterResponse {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType = endpoints
	return Do[*kmsg.DescribeClusterResponse](q.conn(m), version, req)
}

// noteFeatures notes the API versions and features that quorum tools depend on.
func (q *quorum) noteFeatures(m *node) {
	var resp *kmsg.ApiVersionsResponse
	q.r.Quiet(func() {
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = "conform", "1"
		resp = Do[*kmsg.ApiVersionsResponse](q.conn(m), 4, req)
	})
	for _, k := range resp.ApiKeys {
		switch kmsg.Key(k.ApiKey) {
		case kmsg.DescribeQuorum, kmsg.DescribeCluster, kmsg.AddRaftVoter, kmsg.RemoveRaftVoter, kmsg.UpdateRaftVoter:
			q.r.Note("%s serves %s %d to %d", m.name, kmsg.NameForKey(k.ApiKey), k.MinVersion, k.MaxVersion)
		}
	}
	for _, f := range resp.SupportedFeatures {
		if f.Name == "kraft.version" {
			q.r.Note("%s supports kraft.version %d to %d", m.name, f.MinVersion, f.MaxVersion)
		}
	}
	for _, f := range resp.FinalizedFeatures {
		if f.Name == "kraft.version" {
			q.r.Note("%s has finalized kraft.version %d", m.name, f.MaxVersionLevel)
		}
	}
}

// findLeader asks all running nodes, and returns the leader with the highest epoch, or nil.
func (q *quorum) findLeader() (leader *node, s quorumState) {
	for _, m := range q.nodes {
		if m.down {
			continue
		}
		if q.r.conns[m.name] == nil {
			nc, err := net.DialTimeout("tcp", m.address(), time.Second)
			if err != nil {
				continue
			}
			nc.Close()
		}
		if m.name == "" {
			q.setName(m, "node "+strconv.Itoa(int(m.id)))
		}
		resp, ok := q.conn(m).Send(2, describeQuorumRequest()).response().(*kmsg.DescribeQuorumResponse)
		if !ok {
			q.conn(m).Close()
			continue
		}
		if resp.ErrorCode == 0 && len(resp.Topics) == 1 {
			if p := resp.Topics[0].Partitions[0]; p.ErrorCode == 0 && p.LeaderID == m.id && p.HighWatermark > 0 && p.LeaderEpoch > s.LeaderEpoch {
				leader, s = m, p
			}
		}
	}
	return leader, s
}

// awaitLeader waits for a leader after an epoch.
func (q *quorum) awaitLeader(after int32) (leader *node) {
	q.r.UntilStarted("a node leads", func() bool {
		l, s := q.findLeader()
		if l == nil || s.LeaderEpoch <= after {
			return false
		}
		leader, q.epoch = l, s.LeaderEpoch
		return true
	})
	return leader
}

// awaitFailover waits for the successor of L. It names the successor M, and the third node A.
func (q *quorum) awaitFailover() (m, a *node) {
	m = q.awaitLeader(q.epoch)
	if m == q.leader {
		q.r.Fail("L leads again")
	}
	for _, n := range q.nodes {
		if n != m && n != q.leader {
			a = n
		}
	}
	q.setName(m, "M")
	q.setName(a, "A")
	return m, a
}

// until waits until the leader's state meets a condition.
func (q *quorum) until(what string, holds func(quorumState) bool) {
	q.r.UntilStarted(what, func() bool {
		l, s := q.findLeader()
		return l != nil && holds(s)
	})
}

func containsNode(rs []replica, m *node) bool {
	return slices.ContainsFunc(rs, func(r replica) bool { return r.ReplicaID == m.id && r.ReplicaDirectoryID == m.disk })
}

// awaitObserver waits until an observer has caught up.
func (q *quorum) awaitObserver(m *node) {
	q.until(m.name+" has caught up", func(s quorumState) bool {
		return slices.ContainsFunc(s.Observers, func(r replica) bool {
			return r.ReplicaID == m.id && r.ReplicaDirectoryID == m.disk && r.LastCaughtUpTimestamp > 0
		})
	})
}

func (q *quorum) addRequest(m *node) *kmsg.AddRaftVoterRequest {
	req := kmsg.NewPtrAddRaftVoterRequest()
	req.ClusterID, req.TimeoutMillis, req.VoterID, req.VoterDirectoryID, req.AckWhenCommitted = &q.clusterID, 30000, m.id, m.disk, true
	l := kmsg.NewAddRaftVoterRequestListener()
	l.Name, l.Host, l.Port = "CONTROLLER", m.host, uint16(m.port)
	req.Listeners = append(req.Listeners, l)
	return req
}

func (q *quorum) removeRequest(m *node) *kmsg.RemoveRaftVoterRequest {
	req := kmsg.NewPtrRemoveRaftVoterRequest()
	req.ClusterID, req.VoterID, req.VoterDirectoryID = &q.clusterID, m.id, m.disk
	return req
}

// updateRequest must not name the leader: Kafka 4.4.0 exits when it gets such a request.
func (q *quorum) updateRequest(m *node) *kmsg.UpdateRaftVoterRequest {
	req := kmsg.NewPtrUpdateRaftVoterRequest()
	req.ClusterID, req.CurrentLeaderEpoch, req.VoterID, req.VoterDirectoryID = &q.clusterID, q.epoch, m.id, m.disk
	l := kmsg.NewUpdateRaftVoterRequestListener()
	l.Name, l.Host, l.Port = "CONTROLLER", m.host, uint16(m.port)
	req.Listeners = append(req.Listeners, l)
	req.KRaftVersionFeature.MinSupportedVersion, req.KRaftVersionFeature.MaxSupportedVersion = 0, 1
	return req
}

func (q *quorum) add(to *node, req *kmsg.AddRaftVoterRequest) int16 {
	return Do[*kmsg.AddRaftVoterResponse](q.conn(to), 1, req).ErrorCode
}

// addUntilAccepted repeats AddRaftVoter. A leader returns REQUEST_TIMED_OUT while it backs off from a node that it
// could not reach.
func (q *quorum) addUntilAccepted(to, n *node) {
	q.r.UntilStarted(n.name+" is let in", func() bool {
		code := q.add(to, q.addRequest(n))
		return code == 0 || code == kerr.DuplicateVoter.Code
	})
}

func (q *quorum) remove(to *node, req *kmsg.RemoveRaftVoterRequest) int16 {
	return Do[*kmsg.RemoveRaftVoterResponse](q.conn(to), 0, req).ErrorCode
}

func (q *quorum) update(to *node, req *kmsg.UpdateRaftVoterRequest) int16 {
	return Do[*kmsg.UpdateRaftVoterResponse](q.conn(to), 0, req).ErrorCode
}

// advanceLog makes the leader commit two updates of a follower that cancel each other.
func (q *quorum) advanceLog(l, f *node) {
	more := q.updateRequest(f)
	more.Listeners = append(more.Listeners, kmsg.UpdateRaftVoterRequestListener{Name: "MORE", Host: "127.0.0.2", Port: 7})
	var before quorumState
	q.r.Quiet(func() { _, before = q.findLeader() })
	for _, req := range []*kmsg.UpdateRaftVoterRequest{more, q.updateRequest(f)} {
		q.r.UntilStarted(l.name+" writes", func() bool { return q.update(l, req) == 0 })
	}
	q.until("it is committed", func(s quorumState) bool { return s.HighWatermark > before.HighWatermark+1 })
}

// showField returns the label for a field whose value differs between runs.
func (q *quorum) showField(field string, v reflect.Value) (any, bool) {
	var n int64
	switch {
	case v.CanInt():
		n = v.Int()
	case v.CanUint():
		n = int64(v.Uint())
	default:
		return v.String(), field == "Host"
	}
	switch field {
	case "ReplicaID", "LeaderID", "VoterID", "NodeID", "ControllerID":
		if m := q.nodeByID(int32(n)); m != nil {
			return "«" + m.name + "»", true
		}
		return n, true
	case "LeaderEpoch", "CurrentLeaderEpoch":
		switch {
		case n < 0, n == 0 && field == "LeaderEpoch": // unknown
			return n, true
		case n == int64(q.epoch):
			return "«epoch»", true
		case n > int64(q.epoch):
			return "«later epoch»", true
		}
		return "«earlier epoch»", true
	case "HighWatermark", "LogEndOffset":
		if n > 0 {
			return "«offset»", true
		}
		return n, true
	case "LastFetchTimestamp", "LastCaughtUpTimestamp":
		if n > 0 {
			return "«time»", true
		}
		return n, true
	case "Port":
		for _, m := range q.nodes {
			if m.port == n {
				return "«port of " + m.name + "»", true
			}
		}
		return n, true
	}
	return nil, false
}
