//go:build kafka

package securitytest

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access/accesstest"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// tableLine is a request in acl-table.json, with some fields of Kafka's response.
type tableLine struct {
	API      string
	Rights   []string
	Says     map[string]int
	Exchange struct{ Request string }
}

// recordedTopicID is the id that the topic t1 has in the table.
const recordedTopicID = "9f5ac07b5edc4f14b3e9aec5bd188831"

// TestACLTable sends each request of acl-table.json through kcoord, as a user with the rights of its line.
func TestACLTable(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
	text, err := os.ReadFile("testdata/acl-table.json")
	rig.Check(t, err)
	topics := k.topicsWithIDs(t, "t1")
	var lines []tableLine
	rig.Check(t, json.Unmarshal(bytes.ReplaceAll(text, []byte(recordedTopicID), hex.AppendEncode(nil, topics[0].ID[:])), &lines))

	n := k.startGateway(t, plainAccount)
	conns := map[string]*rawclient.Conn{"[super]": withPlain.as("admin").connect(t, n.at)}
	commitOffsets(t, conns["[super]"], "g1", topics)
	initProducer(t, conns["[super]"], "x1")
	if len(lines) == 0 {
		t.Fatal("the table is empty")
	}
	for _, line := range lines {
		rights := fmt.Sprint(line.Rights)
		if conns[rights] == nil {
			conns[rights] = k.userWith(t, line.rights(t)...).connect(t, n.at)
		}
		got := map[string]string{}
		addFields(got, "", reflect.ValueOf(withoutOtherTests(exchange(t, conns[rights], line.request(t)))))
		for field, want := range line.Says {
			if field == "ErrorCode" && want == int(kerr.CoordinatorLoadInProgress.Code) {
				want = 0 // Kafka was still starting
			}
			if got["."+field] != fmt.Sprint(want) {
				t.Errorf("%s with %s: %s is %s, not %d", line.API, rights, field, got["."+field], want)
			}
		}
	}
}

// withoutOtherTests removes the names of other tests from a listing, because the broker is shared.
func withoutOtherTests(resp kmsg.Response) kmsg.Response {
	switch r := resp.(type) {
	case *kmsg.ListGroupsResponse:
		r.Groups = slices.DeleteFunc(r.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return g.Group != "g1" })
	case *kmsg.ListTransactionsResponse:
		r.TransactionStates = slices.DeleteFunc(r.TransactionStates, func(s kmsg.ListTransactionsResponseTransactionState) bool { return s.TransactionalID != "x1" })
	}
	return resp
}

func (l tableLine) rights(t *testing.T) (rights []rig.Right) {
	for _, text := range l.Rights {
		resource, operation, _ := strings.Cut(text, ":")
		op, err := kmsg.ParseACLOperation(operation)
		rig.Check(t, err)
		r := map[byte]rig.Right{'G': rig.OnGroup("g1", op), 'X': rig.OnTransaction("x1", op), 'T': rig.OnTopic("t1", op), 'C': rig.OnCluster(op)}[resource[0]]
		if strings.HasSuffix(resource, "*") {
			r.Name = "*"
		}
		rights = append(rights, r)
	}
	return rights
}

func (l tableLine) request(t *testing.T) kmsg.Request {
	frame, err := hex.DecodeString(l.Exchange.Request)
	rig.Check(t, err)
	var h wire.Header
	body := frame[h.Parse(frame):]
	req := kmsg.RequestForKey(h.Key)
	req.SetVersion(h.Version)
	if req.IsFlexible() {
		body = body[1:]
	}
	rig.Check(t, req.ReadFrom(body))
	return req
}

// addFields adds the fields of a message by their paths, such as ".Topics[0].Partitions.len".
func addFields(fields map[string]string, path string, v reflect.Value) {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Invalid:
		fields[path] = "null"
	case reflect.Struct:
		for field, value := range v.Fields() {
			addFields(fields, path+"."+field.Name, value)
		}
	case reflect.Slice:
		fields[path+".len"] = fmt.Sprint(v.Len())
		for i := range v.Len() {
			addFields(fields, fmt.Sprintf("%s[%d]", path, i), v.Index(i))
		}
	default:
		fields[path] = fmt.Sprint(v)
	}
}

// userWith returns a new user with these rights.
func (k *cluster) userWith(t *testing.T, rights ...rig.Right) identity {
	user := unique("user")
	if len(rights) > 0 {
		k.Grant(t, user, rights...)
	}
	return withOAuth.as(user)
}

func exchange(t *testing.T, c *rawclient.Conn, req kmsg.Request) kmsg.Response {
	t.Helper()
	resp, err := rawclient.Do(c, req, req.ResponseKind())
	if err != nil {
		t.Fatalf("%s v%d at %s: %v", kmsg.NameForKey(req.Key()), req.GetVersion(), c.RemoteAddr(), err)
	}
	return resp
}

// topicsWithIDs creates the topics that are missing.
func (k *cluster) topicsWithIDs(t *testing.T, names ...string) (topics []accesstest.Topic) {
	k.createTopics(t, 3, names...)
	c := withPlain.as("admin").connect(t, k.at)
	for _, name := range names {
		resp := exchange(t, c, &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}})
		topics = append(topics, accesstest.Topic{Name: name, ID: resp.(*kmsg.MetadataResponse).Topics[0].TopicID})
	}
	return topics
}

func commitOffsets(t *testing.T, c *rawclient.Conn, group string, topics []accesstest.Topic) {
	req := accesstest.Names{Groups: []string{group}, Topics: topics}.Commit()
	req.Version = 9
	rig.Retry(t, "a commit", func() error {
		exchange(t, c, &kmsg.FindCoordinatorRequest{CoordinatorKey: group}) // Kafka creates its topic now
		return kerr.ErrorForCode(exchange(t, c, req).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
	})
}

func initProducer(t *testing.T, c *rawclient.Conn, id string) (p *kmsg.InitProducerIDResponse) {
	rig.Retry(t, "a producer id", func() error {
		exchange(t, c, &kmsg.FindCoordinatorRequest{Version: 1, CoordinatorType: 1, CoordinatorKey: id})
		p = exchange(t, c, &kmsg.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMillis: 900_000}).(*kmsg.InitProducerIDResponse)
		return kerr.ErrorForCode(p.ErrorCode)
	})
	return p
}
