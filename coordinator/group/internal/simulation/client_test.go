package simulation

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/shard/shardtest"
)

// client is a consumer with at most one request in flight. It starts to use a partition as soon as it is assigned, and
// gives it up in a later step.
type client struct {
	w         *world
	name      string
	isClassic bool
	instance  *string
	assignor  *string
	topics    []string
	regex     string
	padding   []string // added to its subscription

	id       string
	epoch    int32 // or generation
	assigned partitions
	owned    partitions
	// settled is the time of the last request after which the coordinator expected nothing but heartbeats. The
	// coordinator must not remove the member earlier than a timeout later.
	settled time.Time
	fenced  int // how often it lost its membership

	inFlight *int   // identifies the request
	receive  func() // handles a response that has arrived

	// The consumer protocol sends only the fields that have changed.
	sendAll, sendOwned, sendTopics bool

	// The classic protocol:
	mustJoin bool
	sync     *kmsg.SyncGroupRequest // the next request, if the join has ended
	userData int                    // a change makes the coordinator rebalance
}

func (c *client) logf(format string, args ...any) {
	c.w.t.Helper()
	c.w.logf(c.name+" "+format, args...)
}

// request sends a request. When the response arrives, the function arrived returns the client's reaction to it.
func (c *client) request(req group.Request, arrived func(group.Response) func()) {
	this := new(int)
	c.inFlight = this
	c.w.send(req, func(resp group.Response) {
		if receive := arrived(resp); c.inFlight == this {
			c.receive = receive
		}
	})
}

// poll sends the client's next request, unless one is in flight.
func (c *client) poll() {
	switch {
	case c.inFlight != nil:
	case !c.isClassic:
		c.heartbeat()
	case c.sync != nil:
		c.syncGroup()
	case c.mustJoin:
		c.joinGroup()
	default:
		c.classicHeartbeat()
	}
}

// read handles the response, if it has arrived.
func (c *client) read() {
	if receive := c.receive; receive != nil {
		c.inFlight, c.receive = nil, nil
		receive()
	}
}

// disconnect loses the response to the request in flight.
func (c *client) disconnect() {
	if c.inFlight != nil {
		c.logf("loses a response")
		c.inFlight, c.receive, c.sendAll = nil, nil, true
	}
}

func (c *client) accept(assigned partitions) {
	if !maps.Equal(assigned, c.assigned) || c.isClassic {
		c.logf("is assigned %v in epoch %d", assigned.sorted(), c.epoch)
	}
	c.assigned = assigned
	maps.Copy(c.owned, assigned)
	c.w.checkOwner(c)
}

// revoke gives up the partitions that are no longer assigned.
func (c *client) revoke() {
	if !c.owned.within(c.assigned) {
		c.logf("revokes")
		c.owned, c.sendOwned, c.mustJoin = maps.Clone(c.assigned), true, true
	}
}

func (c *client) dropAll() { c.owned, c.assigned = partitions{}, partitions{} }

func (c *client) subscribed() partitions {
	return c.w.partitionsOf(slices.Concat(c.topics, c.w.matching(c.regex)))
}

func (c *client) subscribe() {
	c.topics = pick(c.w, []string{"a"}, []string{"a"}, []string{"a", "b"}, []string{"b", "c"})
	c.regex = ""
	if !c.isClassic {
		if c.regex = pick(c.w, "", "", "", "[ab]", ".*"); c.regex != "" && pick(c.w, true, false) {
			c.topics = []string{}
		}
	}
	c.logf("subscribes to %v and %q", c.topics, c.regex)
	c.sendTopics, c.mustJoin = true, true
}

func (c *client) heartbeat() {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch, r.InstanceID = 1, groupID, c.id, c.epoch, c.instance
	if c.epoch == 0 && slices.Contains(c.w.classic, true) {
		// A classic group that replaces an empty one starts its epochs again, as in Kafka.
		c.w.claims = slices.DeleteFunc(c.w.claims, func(cl *claim) bool { return cl.client == c })
	}
	all := c.sendAll || c.epoch == 0
	if all {
		r.RebalanceTimeoutMillis, r.ServerAssignor = int32(timeout.Milliseconds()), c.assignor
	}
	if all || c.sendTopics {
		r.SubscribedTopicNames, r.SubscribedTopicRegex = append(slices.Clone(c.topics), c.padding...), new(c.regex)
	}
	if all || c.sendOwned {
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, p := range c.owned.sorted() {
			if len(r.Topics) == 0 || r.Topics[len(r.Topics)-1].TopicID != p.id {
				r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: p.id})
			}
			t := &r.Topics[len(r.Topics)-1]
			t.Partitions = append(t.Partitions, p.index)
		}
	}
	if all || c.sendTopics || c.sendOwned {
		c.logf("heartbeats in epoch %d (all fields: %t), owning %v", c.epoch, all, c.owned.sorted())
	}
	c.sendAll, c.sendTopics, c.sendOwned = false, false, false
	sent, isDone := c.w.Now, c.owned.within(c.assigned)
	c.request(group.ConsumerHeartbeat{ConsumerGroupHeartbeatRequest: r}, func(resp group.Response) func() {
		reply := resp.(*group.ConsumerReply)
		c.w.resolve(reply.Resolve)
		return func() {
			if reply.ErrorCode == 0 && (c.epoch == 0 || isDone && reply.Assignment == nil) {
				c.settled = sent
			}
			c.heartbeatAnswered(&reply.ConsumerGroupHeartbeatResponse)
		}
	})
}

func (c *client) heartbeatAnswered(resp *kmsg.ConsumerGroupHeartbeatResponse) {
	switch resp.ErrorCode {
	case 0:
		if resp.MemberEpoch < c.epoch {
			c.w.t.Fatalf("the epoch of %s went back from %d to %d", c.name, c.epoch, resp.MemberEpoch)
		}
		if resp.MemberEpoch > c.epoch {
			c.epoch = resp.MemberEpoch
			c.logf("is in epoch %d", c.epoch)
		}
		assigned := c.assigned
		if resp.Assignment != nil {
			assigned, c.sendOwned = partitions{}, true
			for _, t := range resp.Assignment.Topics {
				for _, i := range t.Partitions {
					assigned[partition{c.w.names[t.TopicID], t.TopicID, i}] = true
				}
			}
		}
		c.accept(assigned)
		return
	case kerr.FencedMemberEpoch.Code, kerr.UnknownMemberID.Code, kerr.GroupIDNotFound.Code, kerr.FencedInstanceID.Code:
		c.dropAll()
		c.epoch = 0
		c.fenced++
	case kerr.UnreleasedInstanceID.Code, kerr.CoordinatorLoadInProgress.Code, kerr.CoordinatorNotAvailable.Code:
		c.sendAll = true
	default:
		c.unexpected(resp.ErrorCode)
	}
	c.logf("gets %s", shardtest.CodeName(resp.ErrorCode))
}

func (c *client) unexpected(code int16) {
	c.w.t.Fatalf("%s gets %s", c.name, shardtest.CodeName(code))
}

// leave gives up all partitions and tells the coordinator. A static member may keep its place.
func (c *client) leave(temporarily bool) {
	c.logf("leaves (temporarily: %t)", temporarily)
	ignore := func(group.Response) {}
	switch {
	case !c.isClassic:
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Version, r.Group, r.MemberID, r.MemberEpoch, r.InstanceID = 1, groupID, c.id, -1, c.instance
		if temporarily {
			r.MemberEpoch = -2
		}
		c.w.send(group.ConsumerHeartbeat{ConsumerGroupHeartbeatRequest: r}, ignore)
	case !temporarily && c.id != "":
		c.w.send(group.Leave{LeaveGroupRequest: &kmsg.LeaveGroupRequest{
			Group: groupID, Members: []kmsg.LeaveGroupRequestMember{{MemberID: c.id, InstanceID: c.instance}},
		}}, ignore)
	}
}

// start starts a client in a free slot. A static client has the instance id of its slot.
func (w *world) start(slot int, isStatic bool) {
	w.started++
	c := &client{w: w, name: fmt.Sprint("m", w.started), isClassic: pick(w, w.classic...)}
	if slot == 0 {
		c.padding = w.padding
	}
	if isStatic {
		c.instance = new(fmt.Sprint("i", slot))
	}
	if !c.isClassic {
		c.id, c.assignor = c.name, pick(w, nil, nil, new("uniform"), new("range"))
	}
	c.logf("starts in slot %d (classic: %t, static: %t)", slot, c.isClassic, isStatic)
	c.dropAll()
	c.subscribe()
	w.clients[slot] = c
}
