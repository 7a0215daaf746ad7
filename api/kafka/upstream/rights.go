package upstream

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/wait"
)

// Right is a right that kcoord's account needs.
type Right struct {
	Operation string // as kafka-acls.sh names it
	on        *resourceType
	Without   string // what goes wrong if the account lacks the right
}

// resourceType is a type of the resources in Kafka's ACLs.
type resourceType struct {
	noun   string
	denial *kerr.Error
}

var (
	onCluster = &resourceType{"cluster", kerr.ClusterAuthorizationFailed}
	onTopics  = &resourceType{"topic", kerr.TopicAuthorizationFailed}
	onGroups  = &resourceType{"group", kerr.GroupAuthorizationFailed}
	onTxns    = &resourceType{"transactional id", kerr.TransactionalIDAuthorizationFailed}
)

// The rights of kcoord's account.
var (
	DescribeTopics = Right{"Describe", onTopics, "commits and transactions cannot complete"}
	ReadTopics     = Right{"Read", onTopics, "kcoord cannot detect a restored data folder, hanging transactions or late records, and an abort can end its producer"}
	WriteMarkers   = Right{"ClusterAction", onCluster, "transactions cannot end"}
	GetProducerIDs = Right{"IdempotentWrite", onCluster, "new transactional producers cannot start"}

	describeGroups = Right{"Describe", onGroups, "it cannot move them, and only their clients can look them up"}
	describeTxns   = Right{"Describe", onTxns, describeGroups.Without}
	readGroups     = Right{"Read", onGroups, "it can neither move nor mirror them"}
	deleteGroups   = Right{"Delete", onGroups, "the mirror cannot delete their offsets"}
)

// WildcardWarning explains why a right that is missing on some topics must not simply be granted on all topics.
const WildcardWarning = "with allow.everyone.if.no.acl.found=true, an ACL on all topics locks other users out"

const (
	// retestInterval is the time between two tests of a denied right. Brokers log each denial.
	retestInterval = 10 * time.Second
	// maxDenialAge is how long a denial is reported after kcoord has last needed the right on that resource. An operator may deny
	// a name on purpose, and that must not fail a check forever.
	maxDenialAge = 5 * time.Minute
	// maxDenied limits the resources that are remembered for each right.
	maxDenied = 1000
)

// denials tracks the rights that brokers have denied to kcoord's account. A denial lasts until a broker allows the same right on
// the same resource. A denial on a named resource is also tested again, and ends after maxDenialAge.
type denials struct {
	log zerolog.Logger

	mu     sync.Mutex
	denied map[Right]map[resource]time.Time // when each right was last needed; the inner maps are never empty
}

// resource is a topic, a group or a transactional id. The zero value stands for the cluster.
type resource struct {
	name    string
	topicID [16]byte // set instead of the name if the broker has hidden a topic's name
}

// MissingRights describes the rights that brokers have denied to kcoord's account, or returns "". It names no resources.
func (b *Broker) MissingRights() string {
	if b.o.HasNoClients {
		return ""
	}
	b.denials.mu.Lock()
	defer b.denials.mu.Unlock()
	var missing []string
	for r := range b.denials.denied {
		missing = append(missing, r.describeDenial())
	}
	if problem := b.hostACLs.problem.Load(); problem != nil && !b.lacksAuthorizer() {
		missing = append(missing, *problem)
	}
	slices.Sort(missing)
	return strings.Join(missing, "; ")
}

func (r Right) describeDenial() string {
	on := "the cluster"
	if r.on != onCluster {
		on = "some " + r.on.noun + "s"
	}
	return fmt.Sprintf("kcoord's account lacks the right %s on %s, so %s", r.Operation, on, r.Without)
}

// observe records the error codes of a response to kcoord's account.
func (d *denials) observe(resp kmsg.Response) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch resp := resp.(type) {
	case *kmsg.MetadataResponse:
		for i := range resp.Topics {
			t := &resp.Topics[i]
			if t.Topic != nil {
				d.record(DescribeTopics, resource{name: *t.Topic}, t.ErrorCode)
			}
			// If the broker denies a lookup by topic id, the response lacks the topic's name. So such a denial is recorded under
			// the id, and a later success clears it under the id.
			if t.Topic == nil || len(d.denied) > 0 && t.ErrorCode == 0 {
				d.record(DescribeTopics, resource{topicID: t.TopicID}, t.ErrorCode)
			}
		}
	case *kmsg.InitProducerIDResponse:
		d.record(GetProducerIDs, resource{}, resp.ErrorCode)
	case *kmsg.DescribeProducersResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				d.record(ReadTopics, resource{name: t.Topic}, p.ErrorCode)
			}
		}
	case *kmsg.WriteTxnMarkersResponse:
		for _, m := range resp.Markers {
			for _, t := range m.Topics {
				for _, p := range t.Partitions {
					d.record(WriteMarkers, resource{}, p.ErrorCode)
				}
			}
		}
	}
}

// observeNames is like observe, for the rights on groups and transactional ids.
func (d *denials) observeNames(req kmsg.Request, resp kmsg.Response) {
	note := func(r Right, name string, code int16) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.record(r, resource{name: name}, code)
	}
	switch resp := resp.(type) {
	case *kmsg.FindCoordinatorResponse:
		req, r := req.(*kmsg.FindCoordinatorRequest), describeGroups
		if req.CoordinatorType != 0 {
			r = describeTxns
		}
		if req.Version < 4 {
			note(r, req.CoordinatorKey, resp.ErrorCode)
		}
		for _, c := range resp.Coordinators {
			note(r, c.Key, c.ErrorCode)
		}
	case *kmsg.DescribeGroupsResponse:
		for _, g := range resp.Groups {
			note(describeGroups, g.Group, g.ErrorCode)
		}
	case *kmsg.DescribeTransactionsResponse:
		for _, t := range resp.TransactionStates {
			note(describeTxns, t.TransactionalID, t.ErrorCode)
		}
	case *kmsg.HeartbeatResponse:
		note(readGroups, req.(*kmsg.HeartbeatRequest).Group, resp.ErrorCode)
	case *kmsg.OffsetCommitResponse:
		if len(resp.Topics) > 0 && len(resp.Topics[0].Partitions) > 0 { // a denied group fails all partitions
			note(readGroups, req.(*kmsg.OffsetCommitRequest).Group, resp.Topics[0].Partitions[0].ErrorCode)
		}
	case *kmsg.OffsetDeleteResponse:
		note(deleteGroups, req.(*kmsg.OffsetDeleteRequest).Group, resp.ErrorCode)
	case *kmsg.DeleteGroupsResponse:
		for _, g := range resp.Groups {
			note(deleteGroups, g.Group, g.ErrorCode)
		}
	}
}

// record notes the error code of a request that needs the right r on a resource. It logs the first denial of r.
//
// REQUIRES: mu held.
func (d *denials) record(r Right, on resource, code int16) {
	denied := d.denied[r]
	switch {
	case code == kerr.UnknownServerError.Code: // the authorizer itself may have failed
	case code != r.on.denial.Code:
		d.forget(r, on)
	case denied == nil:
		d.denied[r] = map[resource]time.Time{on: time.Now()}
		d.logDenial(r, on)
	case len(denied) < maxDenied || !denied[on].IsZero():
		denied[on] = time.Now()
	}
}

// REQUIRES: mu held.
func (d *denials) forget(r Right, on resource) {
	delete(d.denied[r], on)
	if len(d.denied[r]) == 0 {
		delete(d.denied, r)
	}
}

func (d *denials) logDenial(r Right, on resource) {
	e, advice := d.log.Error(), "run kcoord check, which shows how to grant it and what that allows"
	if r.on != onCluster {
		if on.topicID != [16]byte{} {
			on.name = fmt.Sprintf("%x", on.topicID)
		}
		e = e.Str(strings.ReplaceAll(r.on.noun, " ", "_"), on.name)
		advice = "grant it on this " + r.on.noun + " or remove the ACL that denies it, and run kcoord check"
	}
	if r.on == onTopics {
		advice += "; " + WildcardWarning
	}
	e.Msg(r.describeDenial() + ": " + advice)
}

// recent forgets the old denials of a right, and returns the others.
func (d *denials) recent(r Right) map[resource]time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	for on, neededAt := range d.denied[r] {
		if time.Since(neededAt) >= maxDenialAge {
			d.forget(r, on)
		}
	}
	return maps.Clone(d.denied[r])
}

// endRetest reports whether a right is still denied. It restores the denial's time, because a test does not count as a need.
func (d *denials) endRetest(r Right, on resource, neededAt time.Time) (isDenied bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, isDenied = d.denied[r][on]; isDenied {
		d.denied[r][on] = neededAt
	}
	return isDenied
}

// testRequests has a request for each right on named resources. The broker checks the right, and changes nothing.
var testRequests = map[Right]func(resource) kmsg.Request{
	DescribeTopics: func(on resource) kmsg.Request {
		topic := kmsg.MetadataRequestTopic{TopicID: on.topicID}
		if on.topicID == [16]byte{} {
			topic.Topic = &on.name
		}
		return &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{topic}}
	},
	ReadTopics: func(on resource) kmsg.Request {
		return &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: on.name, Partitions: []int32{math.MaxInt32}}}}
	},
	describeGroups: func(on resource) kmsg.Request { return &kmsg.DescribeGroupsRequest{Groups: []string{on.name}} },
	describeTxns: func(on resource) kmsg.Request {
		return &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{on.name}}
	},
	readGroups: func(on resource) kmsg.Request {
		return &kmsg.HeartbeatRequest{Group: on.name, Generation: -1, MemberID: "kcoord-access-test"}
	},
	deleteGroups: func(on resource) kmsg.Request { return &kmsg.OffsetDeleteRequest{Group: on.name} },
}

// retestRights keeps testing the denied rights, because kcoord may have no other reason to ask about those resources again.
func (b *Broker) retestRights(ctx context.Context) {
	for wait.Sleep(ctx, retestInterval) == nil {
		for r := range testRequests {
			b.retest(ctx, r)
		}
	}
}

// retest stops at the first resource that is still denied, so that the broker logs only one denial.
func (b *Broker) retest(ctx context.Context, r Right) {
	s, disconnect := b.Sender() // connects on its first request
	defer disconnect()
	for on, neededAt := range b.denials.recent(r) {
		resp, err := s.Send(ctx, cluster.AnyBroker, testRequests[r](on))
		if err != nil {
			return
		}
		b.denials.observe(resp) // the sender observes only groups and transactional ids
		if b.denials.endRetest(r, on, neededAt) {
			return
		}
	}
}
