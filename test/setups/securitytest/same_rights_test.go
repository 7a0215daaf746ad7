//go:build kafka

package securitytest

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/access/accesstest"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestSameRightsAsKafka sends all versions of the coordinator's requests to the broker and to kcoord, and compares the
// responses. The requests mix names with different rights, missing names and invalid names.
func TestSameRightsAsKafka(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
	prefix := unique("mixed")
	names, rights := mixedNames(prefix)
	topics, n := k.topicsWithIDs(t, names...), k.startGateway(t, plainAccount)
	for _, at := range []addresses{n.at, k.at} { // kcoord would leave the broker's names to the broker
		createMixedState(t, withPlain.as("admin").connect(t, at), names, topics)
	}
	for i, name := range []string{prefix + "-missing", prefix + "-missing-denied", prefix + " invalid", "invalid denied", "__consumer_offsets"} {
		topics = slices.Insert(topics, 2*i, accesstest.Topic{Name: name, ID: [16]byte{9, byte(i)}})
	}
	user := k.userWith(t, append(rights, rig.OnTopic(prefix+"-missing", kmsg.ACLOperationAll), rig.OnTopic(prefix+" invalid", kmsg.ACLOperationAll))...)
	p := k.newComparison(t, user, n, prefix)
	p.compare(t, accesstest.Names{Groups: names}.Fetch())
	p.compare(t, &kmsg.InitProducerIDRequest{ProducerID: 5, ProducerEpoch: -1})
	p.compare(t, &kmsg.FindCoordinatorRequest{CoordinatorType: 2, CoordinatorKeys: names})
	for i := range names {
		rotated := slices.Concat(names[i:], names[:i], []string{""})
		p.compare(t, accesstest.Names{Groups: rotated, Txns: rotated, Topics: topics}.Requests()...)
	}
	rig.Await(t, "an audit line with the principal", func() bool { return strings.Contains(n.Log(), "User:"+user.user) })
	for _, op := range []kmsg.ACLOperation{kmsg.ACLOperationDescribe, kmsg.ACLOperationAlter, kmsg.ACLOperationClusterAction} {
		p := k.newComparison(t, k.userWith(t, rig.OnCluster(op)), n, prefix)
		p.compare(t, accesstest.Names{Groups: names, Txns: names, Topics: topics[1:2]}.Requests()...)
	}
}

// mixedNames returns a name for each operation, and the rights for this operation on the resources with this name.
func mixedNames(prefix string) (names []string, rights []rig.Right) {
	for _, op := range []kmsg.ACLOperation{
		kmsg.ACLOperationAll, kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationDelete, kmsg.ACLOperationDescribe,
	} {
		name := prefix + "-" + op.String()
		names, rights = append(names, name), append(rights, rig.OnGroup(name, op), rig.OnTransaction(name, op), rig.OnTopic(name, op))
	}
	return append(names, prefix+"-denied"), append(rights, rig.OnGroup(names[1], kmsg.ACLOperationDescribeConfigs))
}

// createMixedState gives each name a group and an open transaction, both with all topics.
func createMixedState(t *testing.T, c *rawclient.Conn, names []string, topics []accesstest.Topic) {
	for _, name := range names {
		commitOffsets(t, c, name, topics)
		p, add := initProducer(t, c, name), accesstest.Names{Txns: []string{name}, Topics: topics}.AddPartitions()
		add.ProducerID, add.ProducerEpoch = p.ProducerID, p.ProducerEpoch
		rig.Check(t, kerr.ErrorForCode(exchange(t, c, add).(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode))
	}
	rig.Retry(t, "all shards to load", func() error {
		return errors.Join(
			kerr.ErrorForCode(exchange(t, c, &kmsg.ListGroupsRequest{}).(*kmsg.ListGroupsResponse).ErrorCode),
			kerr.ErrorForCode(exchange(t, c, &kmsg.ListTransactionsRequest{}).(*kmsg.ListTransactionsResponse).ErrorCode))
	})
}

// comparison has one user's connections to the broker and to kcoord.
type comparison struct {
	kafka, kcoord *rawclient.Conn
	versions      map[int16]kmsg.ApiVersionsResponseApiKey // of the broker
	prefix        string                                   // of the test's own groups
}

func (k *cluster) newComparison(t *testing.T, user identity, n *node, prefix string) comparison {
	p := comparison{user.connect(t, k.at), user.connect(t, n.at), map[int16]kmsg.ApiVersionsResponseApiKey{}, prefix}
	for _, v := range exchange(t, p.kafka, &kmsg.ApiVersionsRequest{}).(*kmsg.ApiVersionsResponse).ApiKeys {
		p.versions[v.ApiKey] = v
	}
	return p
}

// ownFields matches the fields in which two coordinators always differ.
var ownFields = regexp.MustCompile(`\.(Port|ProducerID|ProducerEpoch|StartTimestamp)$`)

func (p comparison) compare(t *testing.T, reqs ...kmsg.Request) {
	for _, req := range reqs {
		versions := p.versions[req.Key()]
		for v := max(versions.MinVersion, firstComparable(req)); v <= min(versions.MaxVersion, req.MaxVersion()); v++ {
			req.SetVersion(v)
			got, want := p.fields(t, p.kcoord, req), p.fields(t, p.kafka, req) // kcoord must see each name first
			for _, field := range slices.Sorted(maps.Keys(want)) {
				if got[field] != want[field] && !ownFields.MatchString(field) {
					t.Errorf("%s v%d: %s is %q, not %q", kmsg.NameForKey(req.Key()), v, field, got[field], want[field])
					break
				}
			}
		}
	}
}

// firstComparable skips the versions in which the broker would accept an unknown producer, because it does not verify
// transactions. It also skips versions that the broker announces, but does not serve.
func firstComparable(req kmsg.Request) int16 {
	switch r := req.(type) {
	case *kmsg.ProduceRequest:
		if strings.HasSuffix(*r.TransactionID, "ALL") || strings.HasSuffix(*r.TransactionID, "WRITE") {
			return 12
		}
		return 3
	case *kmsg.TxnOffsetCommitRequest:
		if strings.HasSuffix(r.TransactionalID, "ALL") {
			return 5
		}
	case *kmsg.OffsetFetchRequest:
		if r.Topics == nil {
			return 2 // version 1 cannot ask for all offsets
		}
	}
	return 0
}

// fields returns the fields of the response. It sorts the lists that Kafka takes from hash tables.
func (p comparison) fields(t *testing.T, c *rawclient.Conn, req kmsg.Request) map[string]string {
	resp := exchange(t, c, req)
	switch r := resp.(type) {
	case *kmsg.ListGroupsResponse:
		r.Groups = slices.DeleteFunc(r.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return !strings.HasPrefix(g.Group, p.prefix) })
		sortByText(r.Groups)
	case *kmsg.ListTransactionsResponse:
		sortByText(r.TransactionStates)
	case *kmsg.ProduceResponse:
		sortByText(r.Topics)
	case *kmsg.AddPartitionsToTxnResponse:
		sortByText(r.Topics)
	case *kmsg.DescribeTransactionsResponse:
		for _, s := range r.TransactionStates {
			sortByText(s.Topics)
		}
	case *kmsg.OffsetFetchResponse:
		if req.(*kmsg.OffsetFetchRequest).Topics == nil {
			sortByText(r.Topics)
			for _, g := range r.Groups {
				sortByText(g.Topics)
			}
		}
	case *kmsg.DescribeGroupsResponse:
		sortAllowed(r.Groups, func(g kmsg.DescribeGroupsResponseGroup) (string, int16) { return g.Group, g.ErrorCode })
	case *kmsg.ConsumerGroupDescribeResponse:
		sortAllowed(r.Groups, func(g kmsg.ConsumerGroupDescribeResponseGroup) (string, int16) { return g.Group, g.ErrorCode })
	case *kmsg.DeleteGroupsResponse:
		sortAllowed(r.Groups, func(g kmsg.DeleteGroupsResponseGroup) (string, int16) { return g.Group, g.ErrorCode })
	case *kmsg.UpdateFeaturesResponse:
		r.ErrorMessage = nil // Kafka's message describes its connection to the controller
	}
	fields := map[string]string{}
	addFields(fields, "", reflect.ValueOf(resp))
	return fields
}

func sortByText[T any](list []T) {
	slices.SortFunc(list, func(a, b T) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
}

// sortAllowed sorts the groups that are not denied. They come in the order of Kafka's shards.
func sortAllowed[T any](groups []T, of func(T) (name string, code int16)) {
	isDenied := func(g T) bool { _, code := of(g); return code == kerr.GroupAuthorizationFailed.Code }
	name := func(g T) string { name, _ := of(g); return name }
	allowed := slices.DeleteFunc(slices.Clone(groups), isDenied)
	slices.SortFunc(allowed, func(a, b T) int { return strings.Compare(name(a), name(b)) })
	for i := range groups {
		if !isDenied(groups[i]) {
			groups[i], allowed = allowed[0], allowed[1:]
		}
	}
}

type rawBroker struct{ *rawclient.Conn }

func (b rawBroker) Ask(req kmsg.Request) (kmsg.Response, error) {
	return rawclient.Do(b.Conn, req, req.ResponseKind())
}

// TestUnusualNames checks that the broker authorizes test requests before it validates their names.
func TestUnusualNames(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
	for user, want := range map[string]bool{"admin": true, "none": false} {
		b := rawBroker{withPlain.as(user).connect(t, k.at)}
		for r := access.GroupRead; r <= access.TopicDescribe; r++ {
			for _, name := range []string{"", " ", ".", "*", "a/b\x00", "\uFFFD", "__consumer_offsets", "__cluster_metadata", strings.Repeat("n", 32767)} {
				if got, err := access.Allowed(b, r, name); got != want || err != nil {
					t.Errorf("%s of %s on %.20q: %t, %v", r, user, name, got, err)
				}
			}
		}
	}
}
