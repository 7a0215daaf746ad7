package compat

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const offsetsTopic = "__consumer_offsets"

// watchCommands are like pastCommands, for the broker's groups.
var watchCommands = []string{"offsets history billing --no-progress", "groups history billing", "groups deleted"}

// watched is what a release has seen of the broker's groups.
type watched struct {
	Position int64            // the end of __consumer_offsets
	Shown    map[string][]any // the events or groups that each of watchCommands has listed
}

// TestReleasedWatch opens the folder of a kcoord watch. It has the history, the groups and the position in the broker's log.
func TestReleasedWatch(t *testing.T) {
	t.Parallel()
	eachRelease(t, "watch.zip", writeWatch, func(t *testing.T, file string) {
		dir := unpack(t, file)
		var before watched
		told, err := os.ReadFile(filepath.Join(dir, "watched.json"))
		rig.Check(t, errors.Join(err, json.Unmarshal(told, &before)))
		w := newWatch(t, dir)
		var hasReadAgain atomic.Bool
		w.broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
			for _, fetched := range req.(*kmsg.FetchRequest).Topics {
				isLog := fetched.Topic == offsetsTopic || fetched.TopicID == w.logID
				if isLog && fetched.Partitions[0].FetchOffset < before.Position {
					hasReadAgain.Store(true)
				}
			}
			return nil, nil, false
		})
		w.start()
		for command, got := range w.show() {
			if want := before.Shown[command]; len(got) != len(want) || !includes(got, want) {
				t.Errorf("%s shows %v, but the release has shown %v", command, got, want)
			}
		}

		// Only the stored group has the previous offset and the member.
		w.at = time.Now()
		w.write(offsetRecord("billing", 5, w.at))
		w.awaitOutput(`rewind .* 25 +5 .*reader`, "offsets history billing --no-progress -o wide")
		if hasReadAgain.Load() {
			t.Errorf("kcoord has read the broker's log before its stored position %d", before.Position)
		}
	})
}

func writeWatch(t *testing.T, file string) {
	dir := t.TempDir()
	w := newWatch(t, dir)
	reader := kmsg.GroupMetadataValueMember{MemberID: "m1", ClientID: "reader", ClientHost: "/127.0.0.1", Subscription: subscription, Assignment: assignment}
	w.at = time.Now().AddDate(-3, 0, 0) // so that a new recording already shows that nothing expires
	w.write(groupRecord("billing", 1, reader))
	w.write(offsetRecord("billing", 820, w.at))
	w.write(offsetRecord("billing", 840, w.at))
	w.write(groupRecord("billing", 2))
	w.write(offsetRecord("billing", 20, w.at))
	w.write(groupRecord("billing", 3, reader))
	w.write(offsetRecord("billing", 25, w.at))
	group, offset := groupRecord("deleted", 1), offsetRecord("deleted", 30, w.at)
	w.write(group, offset)
	end := w.write(&kgo.Record{Key: offset.Key}, &kgo.Record{Key: group.Key})
	w.start()
	w.awaitOutput(`reset .* 840 +20 `, "offsets history billing")
	w.awaitOutput(`(?m)^deleted `, "groups deleted")
	told, err := json.Marshal(watched{end, w.show()})
	rig.Check(t, errors.Join(err, os.WriteFile(filepath.Join(dir, "watched.json"), told, 0o644)))
	w.node.Stop() // stores the position
	w.broker.Close()
	pack(t, dir, file)
}

// watch is a kcoord watch and a fake broker, whose __consumer_offsets the test writes. Nothing in them expires.
type watch struct {
	t      *testing.T
	broker *kfake.Cluster
	logID  [16]byte
	client *kgo.Client
	node   *rig.Node
	at     time.Time // of the next record
}

func newWatch(t *testing.T, dir string) *watch {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.DataDir(filepath.Join(dir, "broker")), kfake.SeedTopics(1, topic, offsetsTopic),
		kfake.BrokerConfigs(map[string]string{"log.retention.ms": "-1"}))
	rig.Check(t, err)
	t.Cleanup(broker.Close)
	// The fake's coordinator knows nothing of that log, so it must not contradict it.
	broker.ControlKey(int16(kmsg.OffsetFetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
		for _, g := range req.(*kmsg.OffsetFetchRequest).Groups {
			resp.Groups = append(resp.Groups, kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: kerr.GroupAuthorizationFailed.Code})
		}
		return resp, nil, true
	})
	address := rig.Address(broker.ListenAddrs()[0])
	return &watch{
		t: t, broker: broker, logID: broker.TopicInfo(offsetsTopic).TopicID,
		client: address.Franz(t, kgo.DefaultProduceTopic(offsetsTopic), kgo.ManualFlushing()),
		node: rig.NewWatch(new(rig.Broker).For(t), rig.Settings{
			"upstream": string(address), "data": filepath.Join(dir, "node"), "history.retention.ms": "3153600000000",
		}),
	}
}

func (w *watch) start() {
	w.node.Start()
	rig.Await(w.t, "the end of the broker's log", func() bool { return strings.Contains(scrape(w.t, w.node), "\nkcoord_watch_complete 1") })
}

// write appends a batch to __consumer_offsets, and returns its end. The next batch is five minutes later.
func (w *watch) write(records ...*kgo.Record) (end int64) {
	var result kgo.FirstErrPromise
	for _, r := range records {
		r.Timestamp = w.at
		w.client.Produce(w.t.Context(), r, result.Promise())
	}
	rig.Check(w.t, errors.Join(w.client.Flush(w.t.Context()), result.Err()))
	w.at = w.at.Add(5 * time.Minute)
	return records[len(records)-1].Offset + 1
}

func offsetRecord(group string, offset int64, at time.Time) *kgo.Record {
	key := kmsg.OffsetCommitKey{Version: 1, Group: group, Topic: topic}
	value := kmsg.OffsetCommitValue{Version: 3, Offset: offset, LeaderEpoch: leaderEpoch, Metadata: metadata, CommitTimestamp: at.UnixMilli()}
	return &kgo.Record{Key: key.AppendTo(nil), Value: value.AppendTo(nil)}
}

func groupRecord(group string, generation int32, members ...kmsg.GroupMetadataValueMember) *kgo.Record {
	key := kmsg.GroupMetadataKey{Version: 2, Group: group}
	value := kmsg.GroupMetadataValue{Version: 3, ProtocolType: "consumer", Generation: generation, CurrentStateTimestamp: -1, Members: members}
	return &kgo.Record{Key: key.AppendTo(nil), Value: value.AppendTo(nil)}
}

func (w *watch) awaitOutput(pattern, command string) {
	w.t.Helper()
	rig.Retry(w.t, pattern+" in the output of "+command, func() error {
		out, err := w.node.Admin(strings.Fields(command)...)
		if err == nil && !regexp.MustCompile(pattern).MatchString(out) {
			return errors.New(out)
		}
		return err
	})
}

func (w *watch) show() map[string][]any {
	shown := map[string][]any{}
	for _, command := range watchCommands {
		out, err := w.node.Admin(strings.Fields(command + " -o json")...)
		var document struct{ Events, Groups []any }
		rig.Check(w.t, errors.Join(err, json.Unmarshal([]byte(out), &document)))
		shown[command] = append(document.Events, document.Groups...)
	}
	return shown
}
