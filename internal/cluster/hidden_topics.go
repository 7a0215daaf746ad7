package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/text/table"
)

// MaxNamedTopics limits how many topics one Metadata request names. A request with 20,000 names that do not exist can keep a
// Kafka broker busy for half a minute, because the broker puts them into a hash table in which similar names collide.
const MaxNamedTopics = 300

// ErrHiddenOffsets means that ACLs may hide some of a group's offsets from kcoord's account. The error ends with advice.
var ErrHiddenOffsets = errors.New("the broker may hide some offsets of the group")

// TopicACLs returns the ACLs of all topics. A broker without an authorizer has none.
func TopicACLs(ctx context.Context, broker kmsg.Requestor) ([]ACLs, error) {
	acls, err := ListACLs(func(req kmsg.Request) (kmsg.Response, error) { return broker.Request(ctx, req) }, 1, kmsg.ACLResourceTypeTopic)
	if errors.Is(err, kerr.SecurityDisabled) || errors.Is(err, ErrUnsupported) {
		return nil, nil
	}
	return acls, err
}

// CheckNoHiddenTopics fails with ErrHiddenOffsets unless a group's coordinator lets kcoord's account describe all topics, because
// OffsetFetch silently omits the offsets of the others. It asks the coordinator, because an ACL can name a host. It ignores
// Kafka's two internal topics, for which applications commit no offsets. topicACLs returns the result of TopicACLs.
func CheckNoHiddenTopics(ctx context.Context, coordinator kmsg.Requestor, id string, topicACLs func() ([]ACLs, error)) error {
	const advice = "change the ACLs so that kcoord's account may describe"
	withoutACLs := []Offset{{Topic: RandomName()}}
	if err := CheckNoneHidden(ctx, coordinator, id, withoutACLs, IgnorePending); errors.Is(err, kerr.TopicAuthorizationFailed) {
		return fmt.Errorf("%w: %s all topics", ErrHiddenOffsets, advice)
	} else if err != nil {
		return err
	}
	acls, err := topicACLs()
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return fmt.Errorf("%w, and kcoord cannot read the ACLs: give kcoord's account Describe on the cluster", ErrHiddenOffsets)
	}
	var hidden []string
	if err == nil {
		hidden, err = hiddenTopics(ctx, coordinator, acls)
	}
	if err != nil {
		return fmt.Errorf("checking whether ACLs hide some offsets: %w", err)
	}
	if len(hidden) > 0 {
		return fmt.Errorf("%w: %s all topics, including %s", ErrHiddenOffsets, advice, table.FirstNames(hidden, 5))
	}
	return nil
}

// hiddenTopics tests each name and prefix in acls, and returns those that kcoord's account may not describe. The result is sorted,
// and a prefix ends with "*".
func hiddenTopics(ctx context.Context, broker kmsg.Requestor, acls []ACLs) (hidden []string, _ error) {
	for some := range slices.Chunk(acls, MaxNamedTopics) {
		req, unanswered := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}, map[string]string{}
		for _, r := range some {
			name, shown := NameUnder(r), r.ResourceName
			if name != shown {
				shown += "*"
			}
			if name != entity.Topic(entity.Group) && name != entity.Topic(entity.Txn) {
				req.Topics, unanswered[name] = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name}), shown
			}
		}
		resp, err := req.RequestWith(ctx, broker)
		if err != nil {
			return nil, err
		}
		for _, t := range resp.Topics {
			if t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
				hidden = append(hidden, unanswered[textOf(t.Topic)])
			}
			delete(unanswered, textOf(t.Topic))
		}
		if len(unanswered) > 0 {
			return nil, fmt.Errorf("the broker's response lacks the topics %s", table.FirstNames(slices.Sorted(maps.Values(unanswered)), 5))
		}
	}
	slices.Sort(hidden)
	return hidden, nil
}
