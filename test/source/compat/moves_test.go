package compat

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// resets is enough events for a release to pack them into chunks.
const resets = 40

// pastCommands show the history. Their output must include the release's output. kcoord thins old samples, so the
// commands show samples only for the group "sampled", whose offset never changes.
var pastCommands = []string{
	"offsets history solo --no-progress", "offsets history sampled", "groups history returned", "groups deleted", "txns explain fenced",
}

// past is a release's output about its moves and its history.
type past struct {
	Former producer       // of an id that was then taken from the broker
	Shown  map[string]any // the events or groups that each of pastCommands has listed
}

// TestReleasedMovesAndHistory opens kcoord's private records, in a data folder and in a backup of it.
func TestReleasedMovesAndHistory(t *testing.T) {
	t.Parallel()
	eachRelease(t, "moves.zip", writeMoves, func(t *testing.T, file string) {
		t.Run("folder", func(t *testing.T) {
			s, p := openPast(t, unpack(t, file))
			s.expectHistory(p)
			// The give-back is overdue, unless the recording is less than a minute old.
			rig.Await(t, "the end of the unfinished give-back", func() bool { return strings.Contains(s.Node().Log(), "did not give up its partitions") })
			s.expectOffset("readers", 10)
			s.expectNewProducerID(p.Former)
		})
		t.Run("backup", func(t *testing.T) {
			dir := unpack(t, file)
			rig.Check(t, os.RemoveAll(filepath.Join(dir, "node")))
			rig.MustRun(t, "backup", "verify", filepath.Join(dir, "backup"))
			rig.MustRun(t, "backup", "restore", filepath.Join(dir, "backup"), "--data", filepath.Join(dir, "node"))
			s, p := openPast(t, dir)
			s.expectHistory(p)
		})
	})
}

// newPastRecording is like newRecording, but its history does not expire.
func newPastRecording(t *testing.T, dir string) *recording {
	s := newRecording(t, dir, false)
	s.Node().Settings["history.retention.ms"], s.Node().Settings["history.sample.interval.ms"] = "3153600000000", "1000"
	return s
}

func writeMoves(t *testing.T, file string) {
	dir := t.TempDir()
	s := newPastRecording(t, dir)
	rig.Check(t, s.Broker().Dev.CreateTopic(topic))
	atBroker := &recording{Site: rig.NewSite(s.Brokers, rig.Alone(s.Broker().Dev)), t: t}
	p := past{Former: atBroker.newProducer("taken")}
	s.Kcoord.Start()
	s.commit("returned", noMember, 20)
	s.Kcoord.Admin("groups", "give-back", "returned", "--yes")
	s.Kcoord.Admin("txns", "take", "taken", "--now", "--yes")
	s.commit("deleted", noMember, 30)
	s.Kcoord.Admin("groups", "delete", "deleted", "--yes")
	s.newProducer("fenced")
	s.newProducer("fenced")
	s.commit("solo", noMember, 100+resets)
	for i := range resets {
		s.Kcoord.Admin("offsets", "set", "solo", topic+":0="+strconv.Itoa(99+resets-i), "--yes")
	}
	s.commit("sampled", noMember, 50)
	rig.Await(t, "a sample", func() bool {
		out, _ := s.Node().Admin("offsets", "history", "sampled", "-o", "json")
		return strings.Contains(out, "progress")
	})
	unpacked := s.historyBytes()
	rig.Await(t, "the events to be old enough for chunks", func() bool { return s.historyBytes() < unpacked/2 })
	p.Shown = s.showPast()
	s.Kcoord.Admin("backup", "save", filepath.Join(dir, "backup"))

	m := s.join()
	s.commit("readers", m, 10)
	interrupted := make(chan struct{})
	go func() {
		defer close(interrupted)
		t.Log(s.Node().Admin("groups", "give-back", "readers", "--yes"))
	}()
	rig.Await(t, "the give-back to wait for the member", func() bool {
		resp, err := rig.Ask[*kmsg.HeartbeatResponse](s.Node().Address, &kmsg.HeartbeatRequest{Group: "readers", MemberID: m.ID, Generation: m.Generation})
		return err == nil && resp.ErrorCode == kerr.RebalanceInProgress.Code
	})
	told, err := json.Marshal(p)
	rig.Check(t, errors.Join(err, os.WriteFile(filepath.Join(dir, "past.json"), told, 0o644)))
	s.archive(dir, file)
	<-interrupted
}

// historyBytes restarts the node, so that it packs and measures its history.
func (s *recording) historyBytes() (size int) {
	s.Node().Stop()
	s.Kcoord.Start()
	rig.Await(s.t, "the size of the history", func() bool {
		_, value, _ := strings.Cut(scrape(s.t, s.Node()), "\nkcoord_history_bytes ")
		fmt.Sscan(value, &size)
		return size > 0
	})
	return size
}

func (s *recording) showPast() map[string]any {
	shown := map[string]any{}
	for _, command := range pastCommands {
		s.Kcoord.Do(command, func(n *rig.Node) error {
			out, err := n.Admin(strings.Fields(command + " -o json")...)
			var document struct{ Events, Groups []any }
			err = errors.Join(err, json.NewDecoder(strings.NewReader(out)).Decode(&document)) // warnings follow it
			shown[command] = append(document.Events, document.Groups...)
			return err
		})
	}
	return shown
}

func openPast(t *testing.T, dir string) (s *recording, p past) {
	told, err := os.ReadFile(filepath.Join(dir, "past.json"))
	rig.Check(t, errors.Join(err, json.Unmarshal(told, &p)))
	s = newPastRecording(t, dir)
	s.Kcoord.Start()
	return s, p
}

func (s *recording) expectHistory(p past) {
	s.t.Helper()
	s.expectOffset("returned", 20)
	for command, got := range s.showPast() {
		if want := p.Shown[command]; want == nil || !includes(got, want) {
			s.t.Errorf("%s shows %v, but the release has shown %v", command, got, want)
		}
	}
	s.Kcoord.Admin("groups", "restore", "deleted", "--yes")
	s.expectOffset("deleted", 30)
}

// includes reports whether a JSON value has all fields and elements of another one. Sentences may be reworded.
func includes(got, want any) bool {
	switch want := want.(type) {
	case map[string]any:
		fields, _ := got.(map[string]any)
		for name, field := range want {
			switch {
			case name == "words" || name == "detail":
			case name == "at_ms" && want["kind"] == "progress":
				if !canReplaceSample(fields[name], field) {
					return false
				}
			case !includes(fields[name], field):
				return false
			}
		}
		return true
	case []any:
		elements, _ := got.([]any)
		for _, element := range want {
			if !slices.ContainsFunc(elements, func(e any) bool { return includes(e, element) }) {
				return false
			}
		}
		return true
	}
	return got == want
}

// canReplaceSample compares the times of two samples. Once a recording is old, kcoord keeps only the last sample of each hour.
func canReplaceSample(gotMillis, wantMillis any) bool {
	got, _ := gotMillis.(float64)
	want, _ := wantMillis.(float64)
	return got >= want && got-want < float64(time.Hour.Milliseconds())
}

// expectNewProducerID checks that the producer from before the take gets the id that kcoord has issued for it.
func (s *recording) expectNewProducerID(former producer) {
	s.t.Helper()
	resp := ask(s, &kmsg.InitProducerIDRequest{
		Version: 4, TransactionalID: &former.Name, TransactionTimeoutMillis: 1, ProducerID: former.ID, ProducerEpoch: former.Epoch,
	}, func(r *kmsg.InitProducerIDResponse) int16 { return r.ErrorCode })
	if resp.ProducerID == former.ID {
		s.t.Errorf("the producer keeps the broker's producer id %d", former.ID)
	}
	s.expectTransaction(producer{former.Name, resp.ProducerID, resp.ProducerEpoch}, "Empty")
}
