package upstream

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Right is a right that kcoord's account needs.
type Right struct {
	Operation string // as kafka-acls.sh names it
	OnTopics  bool   // true for a right on topics, false for a right on the cluster
	Without   string // what goes wrong if the account lacks the right
}

// The rights of kcoord's account.
var (
	DescribeTopics = Right{"Describe", true, "commits and transactions cannot complete"}
	ReadTopics     = Right{"Read", true, "kcoord cannot detect a restored data folder, hanging transactions or late records, and an abort can end its producer"}
	WriteMarkers   = Right{"ClusterAction", false, "transactions cannot end"}
	GetProducerIDs = Right{"IdempotentWrite", false, "new transactional producers cannot start"}
)

// WildcardWarning explains why a right that is missing on some topics must not simply be granted on all topics.
const WildcardWarning = "with allow.everyone.if.no.acl.found=true, an ACL on all topics locks other users out"

// topicDenialAge is how long a denied right on a topic, a group or a transactional id is reported. The report must expire,
// because kcoord may never ask about that resource again.
const topicDenialAge = 5 * time.Minute

// denials tracks the rights that brokers have denied to kcoord's account.
type denials struct {
	log zerolog.Logger

	mu     sync.Mutex
	latest map[Right]denial
	names  map[string]time.Time // the latest denials on groups and transactional ids, by their description
}

type denial struct {
	topic string
	at    time.Time
}

func (d denial) isCurrent(r Right) bool { return !r.OnTopics || time.Since(d.at) < topicDenialAge }

// MissingRights describes the rights that brokers have denied to kcoord's account, or returns "". It names no topics.
func (b *Broker) MissingRights() string {
	if b.o.HasNoClients {
		return ""
	}
	b.denials.mu.Lock()
	defer b.denials.mu.Unlock()
	var missing []string
	for r, d := range b.denials.latest {
		if d.isCurrent(r) {
			missing = append(missing, r.describeDenial())
		}
	}
	for what, at := range b.denials.names {
		if time.Since(at) < topicDenialAge {
			missing = append(missing, "kcoord's account lacks the right "+what)
		}
	}
	if problem := b.hostACLs.problem.Load(); problem != nil && !b.lacksAuthorizer() {
		missing = append(missing, *problem)
	}
	slices.Sort(missing)
	return strings.Join(missing, "; ")
}

func (r Right) describeDenial() string {
	on := "the cluster"
	if r.OnTopics {
		on = "some topics"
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
				d.record(DescribeTopics, *t.Topic, t.ErrorCode)
			}
			// If the broker denies a lookup by topic id, the response lacks the topic's name. So such a denial is recorded under
			// the id, and a later success clears it under the id.
			if t.Topic == nil || len(d.latest) > 0 && t.ErrorCode == 0 {
				d.record(DescribeTopics, fmt.Sprintf("%x", t.TopicID), t.ErrorCode)
			}
		}
	case *kmsg.InitProducerIDResponse:
		d.record(GetProducerIDs, "", resp.ErrorCode)
	case *kmsg.DescribeProducersResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				d.record(ReadTopics, t.Topic, p.ErrorCode)
			}
		}
	case *kmsg.WriteTxnMarkersResponse:
		for _, m := range resp.Markers {
			for _, t := range m.Topics {
				for _, p := range t.Partitions {
					d.record(WriteMarkers, "", p.ErrorCode)
				}
			}
		}
	}
}

// These texts complete the message "kcoord's account lacks the right ...". Each names a right on groups or transactional ids, and
// what fails without it.
const (
	describeGroups = "Describe on some groups, so it cannot move them, and only their clients can look them up"
	describeTxns   = "Describe on some transactional ids, so it cannot move them, and only their clients can look them up"
	readGroups     = "Read on some groups, so it can neither move nor mirror them"
	deleteGroups   = "Delete on some groups, so the mirror cannot delete their offsets"
)

// observeNames records the denials on groups and transactional ids in a response.
func (d *denials) observeNames(resp kmsg.Response) {
	note := func(code int16, onGroup string) {
		what := onGroup
		if code == kerr.TransactionalIDAuthorizationFailed.Code {
			what = describeTxns
		} else if code != kerr.GroupAuthorizationFailed.Code {
			return
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.names == nil {
			d.names = map[string]time.Time{}
		}
		d.names[what] = time.Now()
	}
	switch resp := resp.(type) {
	case *kmsg.FindCoordinatorResponse:
		note(resp.ErrorCode, describeGroups)
		for _, c := range resp.Coordinators {
			note(c.ErrorCode, describeGroups)
		}
	case *kmsg.DescribeGroupsResponse:
		for _, g := range resp.Groups {
			note(g.ErrorCode, describeGroups)
		}
	case *kmsg.DescribeTransactionsResponse:
		for _, t := range resp.TransactionStates {
			note(t.ErrorCode, describeTxns)
		}
	case *kmsg.OffsetCommitResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				note(p.ErrorCode, readGroups)
			}
		}
	case *kmsg.OffsetDeleteResponse:
		note(resp.ErrorCode, deleteGroups)
	case *kmsg.DeleteGroupsResponse:
		for _, g := range resp.Groups {
			note(g.ErrorCode, deleteGroups)
		}
	}
}

// record notes whether the broker has denied the right r. The argument code is the error code of a request that needs r. The
// first denial of r is logged. The denial is forgotten once the broker allows such a request for the same topic.
//
// REQUIRES: mu held.
func (d *denials) record(r Right, topic string, code int16) {
	previous, wasDenied := d.latest[r]
	if code != kerr.TopicAuthorizationFailed.Code && code != kerr.ClusterAuthorizationFailed.Code {
		if wasDenied && previous.topic == topic {
			delete(d.latest, r)
		}
		return
	}
	d.latest[r] = denial{topic, time.Now()}
	if wasDenied && previous.isCurrent(r) {
		return
	}
	e, advice := d.log.Error(), "run kcoord check, which shows how to grant it and what that allows"
	if r.OnTopics {
		e = e.Str("topic", topic)
		advice = "grant it on this topic or remove the ACL that denies it, and run kcoord check; " + WildcardWarning
	}
	e.Msg(r.describeDenial() + ": " + advice)
}
