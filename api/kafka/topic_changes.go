package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/api/kafka/wire"
)

// If a client has just changed a topic, commits to that topic wait for fresh metadata from the broker. kcoord takes the names of
// the changed topics from the broker's response, and not from the request. Otherwise a client without any right could delay the
// commits to all topics.

const (
	// maxTopicsResponse limits the responses that kcoord searches for changed topics.
	maxTopicsResponse = 32 << 20
	// bytesPerElement is how many bytes of a response count as one array element in the memory budget. The budget counts the
	// array elements of requests, and one element needs about as much memory as this many bytes of a response. kcoord reserves a
	// response's share of the budget before it searches the response for changed topics.
	bytesPerElement = 32
)

// topicRefusals are the errors that prove that the broker has not changed a topic.
var topicRefusals = []*kerr.Error{
	kerr.TopicAuthorizationFailed, kerr.ClusterAuthorizationFailed, kerr.TopicDeletionDisabled, kerr.PolicyViolation,
	kerr.ThrottlingQuotaExceeded, kerr.TopicAlreadyExists, kerr.ReassignmentInProgress, kerr.InvalidRequest, kerr.InvalidTopicException,
	kerr.InvalidPartitions, kerr.InvalidReplicationFactor, kerr.InvalidReplicaAssignment, kerr.InvalidConfig,
}

// readChangedTopics finds the changed topics in the broker's response to the request k, and marks their cached metadata as stale.
// It runs before the client gets that response.
func (c *directConn) readChangedTopics(k *slot) {
	if names, isKnown := c.peekChangedTopics(k); isKnown {
		c.srv.topicsChangedByName(names, k.API.Deletes)
	} else {
		c.srv.topicsChanged(k.API.Deletes)
	}
}

func (c *directConn) peekChangedTopics(k *slot) (names []string, isKnown bool) {
	resp, size := k.API.Key.Response(), int(k.size)-4
	if size > maxTopicsResponse || k.Version > resp.MaxVersion() {
		return nil, false
	}
	release, err := c.srv.memory.reserve(c.Context(), size/bytesPerElement)
	if err != nil {
		return nil, false
	}
	if release != nil {
		defer release()
	}
	resp.SetVersion(k.Version)
	if body, err := c.broker.PeekResponse(size); err != nil || wire.DecodeResponse(resp, body) != nil {
		return nil, false
	}
	return changedTopics(resp, c.srv.o.Upstream.Topics()), true
}

// changedTopics returns the topics that a response shows as changed, or whose outcome is unknown, as after a timeout. It also
// returns a topic that the broker reports as missing if the cached metadata in view still has that topic. In that case the client
// may be repeating a deletion whose response was lost.
func changedTopics(resp kmsg.Response, view *upstream.Topics) (names []string) {
	add := func(name string, code int16) {
		isRefused := slices.Contains(topicRefusals, kerr.TypedErrorForCode(code))
		isMissing := code == kerr.UnknownTopicOrPartition.Code || code == kerr.UnknownTopicID.Code
		isKnownAsMissing := isMissing && view.Asked(name) == nil
		if !isRefused && !isKnownAsMissing {
			names = append(names, name)
		}
	}
	switch resp := resp.(type) {
	case *kmsg.CreateTopicsResponse:
		for _, t := range resp.Topics {
			add(t.Topic, t.ErrorCode)
		}
	case *kmsg.CreatePartitionsResponse:
		for _, t := range resp.Topics {
			add(t.Topic, t.ErrorCode)
		}
	case *kmsg.DeleteTopicsResponse:
		for _, t := range resp.Topics {
			if known := view.AskedID(t.TopicID); known != nil {
				add(known.Name, t.ErrorCode)
			} else if t.Topic != nil {
				add(*t.Topic, t.ErrorCode)
			}
		}
	}
	return names
}

// topicsChangedByName is like topicsChanged, but only requests for the named topics wait for the refreshed metadata.
func (s *Server) topicsChangedByName(names []string, deleted bool) {
	if len(names) == 0 {
		return
	}
	s.o.Upstream.Topics().ChangedByName(names, deleted)
	if leader := s.latestRole().Leader; leader != nil {
		leader.TopicsChangedByName(names, deleted)
	}
}
