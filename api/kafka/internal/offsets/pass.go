package offsets

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// The first versions of OffsetCommit and OffsetFetch with topic ids, and of OffsetFetch with several groups.
const (
	firstWithIDs    = 10
	firstWithGroups = 8
)

// forward sends a request to the broker that coordinates the group, normally over the client's own connection.
//
// Version 0 is the exception: clients send it to any broker, and do not recover from NOT_COORDINATOR. So kcoord sends it to the
// coordinator with kcoord's account, and the handler must check the client's rights first. If that account may not describe the
// group, forward falls back to the client's own connection.
func (k *offsetCall) forward(group string, req kmsg.Request) (kmsg.Response, error) {
	if k.Version > 0 {
		return k.Forward(req)
	}
	req.SetVersion(k.API.Current)
	if k.isHiddenAtBroker(group) {
		return k.ForwardAsIs(req)
	}
	return k.Conn.ForwardWithAccount(call.OfGroup(group, "").Name, req)
}

// isHiddenAtBroker reports whether the broker owns a group that kcoord's account may not describe. Such a group can be looked up
// only on the client's own connection, which the leader does not have. So a follower must call this before it relays a request.
func (k *offsetCall) isHiddenAtBroker(group string) bool {
	a := k.Conn.Owners([]call.Question{call.OfGroup(group, "")})[0]
	return a.IsHidden && a.Owner == ownership.Broker
}

// passCommit passes a commit through if the broker owns its group. It reports whether it has completed the call.
func (k *offsetCall) passCommit() bool {
	req := &k.commit.request
	if k.Conn.Owns(call.OfGroup(req.Group, "").Name) {
		return false
	}
	q := k.Announce(req.Group, req.MemberID, req.Generation)
	q.Offsets = &ownership.OffsetUse{IsCommit: true}
	for _, t := range req.Topics {
		q.Offsets.Topics = append(q.Offsets.Topics, ownership.UsedTopic{Name: t.Topic, ID: t.TopicID})
		q.Passage.Marks = slices.Grow(q.Passage.Marks, len(t.Partitions))
		for _, p := range t.Partitions {
			q.Passage.Marks = append(q.Passage.Marks, history.Mark(p.Partition, p.Offset))
		}
	}
	p, isPassed := k.Pass(q, func() (kmsg.Response, error) {
		if k.Version >= firstWithIDs && k.BrokerVersion() < firstWithIDs {
			if err := k.nameCommitTopics(); err != nil {
				return nil, err
			}
		}
		return k.forward(req.Group, req)
	})
	req.Version = k.Version // k.forward may have changed req.Version to the broker's version
	if isPassed {
		k.Respond = offsetCommitResponse
		k.Complete(p.Resp, p.Err)
	}
	return isPassed
}

// nameCommitTopics replaces the topic ids in a commit with topic names, for a broker that does not support ids. It records an
// error for each unknown id.
func (k *offsetCall) nameCommitTopics() error {
	req, lookup := &k.commit.request, k.Server.LookupTopics()
	for _, t := range req.Topics {
		lookup.AddID(t.TopicID)
	}
	lookup.Ask(k.Conn.Context())
	if lookup.Err != nil {
		return coordinator.ErrNotCoordinator
	}
	named := req.Topics[:0]
	for _, t := range req.Topics {
		if known := lookup.ByID[t.TopicID]; known != nil {
			t.Topic = known.Name
			named = append(named, t)
		} else {
			k.removeUnknownPartitions(&t, nil, 0)
		}
	}
	clear(req.Topics[len(named):])
	req.Topics = named
	return nil
}

// passFetch fetches the offsets of the groups that the broker owns, and stores the broker's answers in k.fetch.
func (k *offsetCall) passFetch() {
	f := &k.fetch
	var questions []call.Question
	for i := range f.groups {
		if q := call.OfGroup(f.groups[i].Group, ""); !k.Conn.Owns(q.Name) {
			questions = append(questions, q)
		}
	}
	if questions == nil {
		return
	}
	if len(f.groups) == 1 { // only a tool asks for several groups
		questions[0].Offsets = &ownership.OffsetUse{}
		for _, t := range f.groups[0].Topics {
			questions[0].Offsets.Topics = append(questions[0].Offsets.Topics, ownership.UsedTopic{Name: t.Topic, ID: t.TopicID})
		}
	}
	results := map[string][]kmsg.OffsetFetchResponseGroup{} // a request may name a group twice
	passed := k.PassAll(questions, func(names []string) error {
		for _, name := range names {
			results[name] = nil
		}
		groups, err := k.fetchAtBroker(slices.DeleteFunc(slices.Clone(f.groups), func(g kmsg.OffsetFetchRequestGroup) bool {
			_, isAtBroker := results[g.Group]
			return !isAtBroker
		}))
		for _, g := range groups {
			results[g.Group] = append(results[g.Group], g)
		}
		return err
	})
	for i := range f.groups {
		name := f.groups[i].Group
		switch err, isPassed := passed[name]; {
		case !isPassed:
		case err != nil || len(results[name]) == 0:
			f.answer(i, nil, cmp.Or(err, coordinator.ErrNotCoordinator))
		default:
			f.answer(i, &results[name][0], nil)
			results[name] = results[name][1:]
		}
	}
}

// fetchAtBroker returns the broker's answers in the form of the newest version.
func (k *offsetCall) fetchAtBroker(groups []kmsg.OffsetFetchRequestGroup) ([]kmsg.OffsetFetchResponseGroup, error) {
	if k.Version >= firstWithIDs && k.BrokerVersion() < firstWithIDs {
		return k.fetchByNames(groups)
	}
	return k.forwardFetch(groups)
}

func (k *offsetCall) forwardFetch(groups []kmsg.OffsetFetchRequestGroup) (results []kmsg.OffsetFetchResponseGroup, err error) {
	if k.Version >= firstWithGroups && k.BrokerVersion() >= firstWithGroups {
		resp, err := k.Forward(&kmsg.OffsetFetchRequest{Groups: groups, RequireStable: k.fetch.requireStable})
		if err != nil {
			return nil, err
		}
		return resp.(*kmsg.OffsetFetchResponse).Groups, nil
	}
	for i := range groups {
		resp, err := k.forward(groups[i].Group, singleGroupRequest(&groups[i], k.fetch.requireStable))
		if err != nil {
			return nil, err
		}
		results = append(results, cluster.OnlyGroup(groups[i].Group, resp.(*kmsg.OffsetFetchResponse)))
	}
	return results, nil
}

// singleGroupRequest returns the request for one group in a version below 8.
func singleGroupRequest(g *kmsg.OffsetFetchRequestGroup, requireStable bool) *kmsg.OffsetFetchRequest {
	req := &kmsg.OffsetFetchRequest{Group: g.Group, RequireStable: requireStable}
	if g.Topics != nil {
		req.Topics = []kmsg.OffsetFetchRequestTopic{} // nil stands for all topics
	}
	for _, t := range g.Topics {
		req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	return req
}

// fetchByNames translates between the topic ids of the client and the names of an older broker.
func (k *offsetCall) fetchByNames(groups []kmsg.OffsetFetchRequestGroup) ([]kmsg.OffsetFetchResponseGroup, error) {
	lookup := k.Server.LookupTopics()
	for _, g := range groups {
		for _, t := range g.Topics {
			lookup.AddID(t.TopicID)
		}
	}
	lookup.Ask(k.Conn.Context())
	if lookup.Err != nil {
		return nil, coordinator.ErrNotCoordinator
	}
	unknown := map[string][]kmsg.OffsetFetchResponseGroupTopic{}
	for i, g := range groups {
		groups[i].Topics = g.Topics[:0:0] // keeps nil as nil, because nil asks for all topics
		for _, t := range g.Topics {
			if known := lookup.ByID[t.TopicID]; known != nil {
				t.Topic = known.Name
				groups[i].Topics = append(groups[i].Topics, t)
			} else {
				unknown[g.Group] = append(unknown[g.Group], errorTopic(t, kerr.UnknownTopicID.Code))
			}
		}
	}
	results, err := k.forwardFetch(groups)
	for i := range results {
		if g := &results[i]; g.ErrorCode == 0 {
			k.addTopicIDs(g)
			g.Topics = append(g.Topics, unknown[g.Group]...)
		}
	}
	return results, err
}
