package coordinator

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage/memlog"
)

// oneTopic is a cluster with the topic "t".
type oneTopic struct {
	cluster string
	id      byte
	lags    bool // the other brokers show another id
}

func (o oneTopic) ClusterID() string  { return o.cluster }
func (o oneTopic) ID(string) [16]byte { return [16]byte{o.id} }

func (o oneTopic) IDs(context.Context) (map[string][16]byte, error) {
	return map[string][16]byte{"t": {o.id}}, nil
}

func (o oneTopic) Confirm(_ context.Context, ids map[string][16]byte) (map[string][16]byte, error) {
	if o.lags {
		return nil, nil
	}
	return ids, nil
}

func (o oneTopic) AskID(context.Context, string) ([16]byte, error) { return [16]byte{o.id}, nil }

func (oneTopic) Verify(context.Context, []string) error { return nil }
func (oneTopic) IsSilent() bool                         { return false }
func (oneTopic) IsMissing(string) bool                  { return false }
func (oneTopic) Expect(string, [16]byte)                {}
func (oneTopic) SawDeletion([16]byte) bool              { return true }

// hiddenTopic shows its topic only after a question.
type hiddenTopic struct {
	oneTopic
	asked atomic.Bool
}

func (h *hiddenTopic) ID(string) [16]byte { return [16]byte{} }

func (h *hiddenTopic) AskID(ctx context.Context, name string) ([16]byte, error) {
	h.asked.Store(true)
	return h.oneTopic.AskID(ctx, name)
}

func (h *hiddenTopic) IDs(ctx context.Context) (map[string][16]byte, error) {
	if !h.asked.Load() {
		return nil, nil
	}
	return h.oneTopic.IDs(ctx)
}

type topicTest struct {
	*testing.T
	backend *memlog.Backend
	node    *Node
	catalog func() *group.Catalog // may be nil
}

// restart crashes the node and opens the next one. Without topics, that one behaves like an earlier release.
func (t *topicTest) restart(topics Topics) {
	t.backend = t.backend.Crash()
	if t.node != nil {
		t.node.Close()
	}
	time.Sleep(time.Millisecond) // fake time
	var err error
	t.node, err = Open(Options{
		Backend: t.backend, Shards: 2, TxnShards: 1, Topics: topics, Catalog: t.catalog,
		Group:      group.Config{Retention: time.Hour, RetentionCheckInterval: time.Minute, MetadataMaxChars: 10, LegacyTxnCommit: group.AllowLegacy, MaxSessionTimeout: 10 * time.Hour, MaxSize: 10},
		Downgrades: t.TempDir(), Checkpoint: func(string) (int64, error) { return 0, nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Millisecond)
}

func (t *topicTest) downgrade() {
	v, _ := metadataversion.Parse("3.9")
	if _, err := t.node.Versions.Change(t.Context(), upgrade.Change{To: metadataversion.TargetOf(v), Force: true}); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Minute) // fake time, for the rewrite
}

func (t *topicTest) commit(groupID string, id byte, offset int64) error {
	c, done := commit(groupID, "t", offset), make(chan error, 1)
	c.Topics[0].TopicID = [16]byte{id}
	t.node.Group(c, func(_ group.Response, err error) { done <- err })
	return <-done
}

func (t *topicTest) expect(groupID string, want int64) {
	t.Helper()
	if got := offset(t.T, t.node, groupID, "t"); got != want {
		t.Errorf("group %s has offset %d, want %d", groupID, got, want)
	}
}

// Each case begins at version 3.9. Group "old" has committed offset 1000 for topic id 1 before the downgrade.
func TestStoredTopicIDs(t *testing.T) {
	for name, run := range map[string]func(*topicTest){
		"same topic": func(t *topicTest) {
			t.restart(oneTopic{id: 1})
			t.expect("old", 1000)
		},
		"recreated after the downgrade": func(t *topicTest) {
			t.restart(oneTopic{id: 2})
			all := do[*kmsg.OffsetFetchResponseGroup](t.T, t.node, group.Fetch{OffsetFetchRequestGroup: &kmsg.OffsetFetchRequestGroup{Group: "old"}})
			if len(all.Topics) > 0 {
				t.Errorf("the group still has offsets: %v", all.Topics)
			}
		},
		"the view lacks the new topic": func(t *topicTest) {
			t.restart(&hiddenTopic{oneTopic: oneTopic{id: 2}})
			t.expect("old", -1)
		},
		"recreated after a commit": func(t *topicTest) {
			t.commit("old", 1, 1001)
			t.restart(oneTopic{id: 2})
			t.commit("new", 2, 5)
			t.restart(oneTopic{id: 2})
			t.expect("old", -1)
			t.expect("new", 5)
		},
		"an earlier release accepts a commit for the new topic": func(t *topicTest) {
			t.restart(nil)
			t.commit("new", 2, 5)
			t.restart(oneTopic{id: 2})
			t.expect("old", -1)
			t.expect("new", 5)
		},
		"an earlier release accepts a commit for the old topic": func(t *topicTest) {
			t.restart(nil)
			t.commit("old", 1, 1001)
			t.restart(oneTopic{id: 1})
			t.restart(oneTopic{id: 2})
			t.expect("old", -1)
		},
		"the next leader's broker lags": func(t *topicTest) {
			t.node.DeleteTopicOffsets(map[string][16]byte{"t": {2}})
			t.restart(oneTopic{id: 2})
			t.commit("new", 2, 5)
			t.restart(oneTopic{id: 1, lags: true})
			if err := t.commit("old", 1, 1001); !errors.Is(err, ErrLoading) {
				t.Errorf("a commit for the deleted topic: %v", err)
			}
			t.node.DeleteTopicOffsets(map[string][16]byte{"t": {2}}) // the broker has caught up
			t.restart(oneTopic{id: 2})
			t.expect("old", -1)
			t.expect("new", 5)
		},
		"moved to another cluster": func(t *topicTest) {
			t.restart(oneTopic{cluster: "other", id: 2})
			t.expect("old", 1000)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tt := &topicTest{T: t, backend: memlog.New(Index)}
				tt.restart(oneTopic{id: 1})
				defer func() { tt.node.Close(); tt.backend.Close() }()
				tt.commit("old", 1, 1000)
				tt.downgrade()
				run(tt)
			})
		})
	}
}
