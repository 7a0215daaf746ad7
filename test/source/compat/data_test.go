package compat

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestReleasedData opens the folders that killed releases left behind.
func TestReleasedData(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"alone", "quorum"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			eachRelease(t, kind+".zip",
				func(t *testing.T, file string) { writeData(t, file, kind == "quorum") },
				func(t *testing.T, file string) { checkData(t, file, kind == "quorum") })
		})
	}
}

func writeData(t *testing.T, file string, isQuorum bool) {
	dir := t.TempDir()
	s := newRecording(t, dir, isQuorum)
	ids, err := json.Marshal(s.fill())
	rig.Check(t, errors.Join(err, os.WriteFile(filepath.Join(dir, "clients.json"), ids, 0o644)))
	s.archive(dir, file)
}

// archive kills the node, and writes the site's folder to a file.
func (s *recording) archive(dir, file string) {
	s.Node().Kill()
	s.Broker().Dev.Stop()
	pack(s.t, dir, file)
}

// pack writes a folder with the data of a node and a broker to an archive.
func pack(t *testing.T, dir, file string) {
	for _, folder := range []string{"node", "broker"} { // the reserve is large, and holds no data
		rig.Check(t, os.RemoveAll(filepath.Join(dir, folder, "reserve")))
	}
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	rig.Check(t, errors.Join(w.AddFS(os.DirFS(dir)), w.Close()))
	rig.Check(t, os.WriteFile(file, b.Bytes(), 0o644))
}

// unpack returns a new folder with the contents of an archive.
func unpack(t *testing.T, file string) string {
	archive, err := zip.OpenReader(file)
	rig.Check(t, err)
	defer archive.Close()
	dir := t.TempDir()
	rig.Check(t, os.CopyFS(dir, archive))
	return dir
}

func checkData(t *testing.T, file string, isQuorum bool) {
	t.Parallel()
	dir := unpack(t, file)
	var c clients
	ids, err := os.ReadFile(filepath.Join(dir, "clients.json"))
	rig.Check(t, errors.Join(err, json.Unmarshal(ids, &c)))

	s := newRecording(t, dir, isQuorum)
	s.Node().Settings[abortInterval] = "100"
	s.Broker().Dev.Stop() // without a broker, the open transaction does not time out
	s.Node().Start()
	s.expectMember(c.Member)
	s.expectOutput(`"offset":11,`, "offsets", "list", "readers", "-o", "json") // a consumer would wait for the broker
	s.expectOutput(fmt.Sprintf(`"offset":12,.*"pending":{"producer_id":%d,`, c.Open.ID), "record", "list", "--group", "readers")

	s.Broker().Dev.Start()
	rig.Await(t, "the timeout of the open transaction", func() bool { return s.describe(c.Open).State == "CompleteAbort" })
	c.Open.Epoch++
	s.expectTransaction(c.Open, "CompleteAbort")
	s.expectTransaction(c.Done, "CompleteCommit")
	if got := s.Kcoord.Offset("readers", topic); got != 11 {
		t.Errorf("the offset after the abort is %d, want 11", got)
	}
	s.expectOffset("solo", 8)
	s.expectOffset("readers", 11)
	if status, err := s.Node().Admin("downgrade", "status"); err != nil || !strings.Contains(status, "4.3-IV") {
		t.Errorf("the finalized version is not 4.3: %s, %v", status, err)
	}
	if want := "kcoord_group_resident_entries 4\n"; !strings.Contains(scrape(t, s.Node()), want) {
		t.Errorf("two groups with one offset each are in memory, but the metrics lack %q", want)
	}

	s.commit("readers", c.Member, 13) // the member continues in its generation

	s.Node().Stop()
	checkpoints, _ := filepath.Glob(filepath.Join(s.Node().Data(), "downgrades", "*", "checkpoint"))
	if len(checkpoints) != 1 {
		t.Fatalf("checkpoints: %v, want one", checkpoints)
	}
	rig.MustRun(t, "downgrade", "restore", checkpoints[0], "--yes")
	s.Kcoord.Start()
	s.expectOffset("solo", 8) // committed after the checkpoint
}

func (s *recording) expectOutput(pattern string, command ...string) {
	s.t.Helper()
	var out string
	s.Kcoord.Do(strings.Join(command, " "), func(n *rig.Node) (err error) {
		out, err = n.Admin(command...)
		return err
	})
	rig.Expect(s.t, out, pattern)
}

func (s *recording) expectOffset(group string, want int64) {
	s.t.Helper()
	got := ask(s, &kmsg.OffsetFetchRequest{Version: 5, Group: group, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: []int32{0}}}},
		func(r *kmsg.OffsetFetchResponse) int16 { return r.ErrorCode }).Topics[0].Partitions[0]
	if got.Offset != want || got.LeaderEpoch != leaderEpoch || got.Metadata == nil || *got.Metadata != metadata {
		s.t.Errorf("group %s has %+v, want offset %d with its leader epoch and metadata", group, got, want)
	}
}

func (s *recording) expectMember(want member) {
	s.t.Helper()
	g := ask(s, &kmsg.DescribeGroupsRequest{Version: 4, Groups: []string{"readers"}},
		func(r *kmsg.DescribeGroupsResponse) int16 { return r.Groups[0].ErrorCode }).Groups[0]
	if g.State != "Stable" || g.Protocol != "range" || len(g.Members) != 1 {
		s.t.Fatalf("got %+v, want a stable group with one member", g)
	}
	if m := g.Members[0]; m.MemberID != want.ID || m.InstanceID == nil || *m.InstanceID != instanceID ||
		!bytes.Equal(m.ProtocolMetadata, subscription) || !bytes.Equal(m.MemberAssignment, assignment) {
		s.t.Errorf("got %+v, want the static member %s with its subscription and assignment", m, want.ID)
	}
}

func (s *recording) expectTransaction(p producer, state string) {
	s.t.Helper()
	got := s.describe(p)
	if got.State != state || got.ProducerID != p.ID || got.ProducerEpoch != p.Epoch {
		s.t.Errorf("got %+v, want %+v in state %s", got, p, state)
	}
}
