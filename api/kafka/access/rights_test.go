package access

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access/accesstest"
)

// countingBroker denies the names that begin with "no", and counts its requests.
type countingBroker struct{ requests int }

func (b *countingBroker) Ask(req kmsg.Request) (kmsg.Response, error) {
	b.requests++
	return accesstest.Allowing(func(name string) bool { return !strings.HasPrefix(name, "no") }).Ask(req)
}

func TestOnlyProofsGrantRights(t *testing.T) {
	for r := range rightCount {
		for _, want := range []bool{true, false} {
			if got, err := Allowed(accesstest.Allowing(func(string) bool { return want }), r, Cluster); got != want || err != nil {
				t.Errorf("%s: %t, %v; want %t", r, got, err, want)
			}
		}
		for _, e := range []*kerr.Error{
			kerr.UnknownServerError, kerr.IllegalSaslState, kerr.RequestTimedOut, kerr.InvalidRequest, kerr.InvalidTopicException,
			kerr.UnsupportedVersion, kerr.NotController,
		} {
			got, err := Allowed(accesstest.Failing(e.Code), r, Cluster)
			if got || !errors.Is(err, ErrUndecided) && !rights[r].probes[0].isOptional {
				t.Errorf("%s after %s: %t, %v", r, e.Message, got, err)
			}
		}
	}
}

// emptyBroker leaves all names out of its responses.
type emptyBroker struct{}

func (emptyBroker) Ask(req kmsg.Request) (kmsg.Response, error) { return req.ResponseKind(), nil }

func TestMissingNameIsUndecided(t *testing.T) {
	for _, r := range []Right{GroupDescribe, TxnDescribe, TopicRead, TopicWrite, TopicDescribe, ClusterDescribe, ClusterAction} {
		var c Cache
		denied, err := c.Denied(emptyBroker{}, Freshness{}, r, []string{Cluster})
		if !denied[Cluster] || !errors.Is(err, ErrUndecided) || c.bytes != 0 {
			t.Errorf("%s: denied %v, %v, %d bytes cached", r, denied, err, c.bytes)
		}
	}
}

func TestUnsendableNamesAreDenied(t *testing.T) {
	for _, name := range []string{"a\xff", strings.Repeat("a", 1<<16+1)} {
		var b countingBroker
		if got, err := Allowed(&b, TxnWrite, name); got || err != nil || b.requests != 0 {
			t.Errorf("%.9q: %t, %v after %d requests", name, got, err, b.requests)
		}
	}
}

func TestDecisionsExpire(t *testing.T) {
	var c Cache
	for _, step := range []struct{ millis, requests int }{{0, 2}, {999, 0}, {1000, 1}, {29_999, 1}, {30_000, 1}} {
		var b countingBroker
		f := Freshness{time.UnixMilli(int64(step.millis)), 30 * time.Second, time.Second}
		denied, err := c.Denied(&b, f, GroupRead, []string{"yes", "no", "yes", "no"})
		if err != nil || len(denied) != 1 || !denied["no"] || b.requests != step.requests {
			t.Errorf("%+v: denied %v, %v after %d requests", step, denied, err, b.requests)
		}
		if c.Allows(f, GroupDelete, "yes") {
			t.Error("the decision counts for another right")
		}
	}
}

func TestManyNames(t *testing.T) {
	names := []string{"no"}
	for len(names) < 20*maxBatch {
		names = append(names, fmt.Sprint(len(names)))
	}
	var c Cache
	var b countingBroker
	denied, err := c.Denied(&b, Freshness{}, TopicRead, names)
	if err != nil || len(denied) != 1 || b.requests != 20 {
		t.Errorf("%d denied, %v after %d requests", len(denied), err, b.requests)
	}
	if n := len(c.decisions); n*entryBytes > maxCacheBytes {
		t.Errorf("the cache has %d entries", n)
	}
}

func TestPrincipal(t *testing.T) {
	for code, want := range map[int16]string{67: accesstest.Principal, 64: accesstest.Principal, -1: "", 34: ""} {
		if got, err := Principal(accesstest.Failing(code)); got != want || err != nil {
			t.Errorf("code %d: %q, %v", code, got, err)
		}
	}
}
