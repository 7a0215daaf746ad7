package compat

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestReleasedSetAsideOffsets lets a topic return after a release has set its offsets aside.
func TestReleasedSetAsideOffsets(t *testing.T) {
	t.Parallel()
	eachRelease(t, "set-aside.zip", writeSetAside, func(t *testing.T, file string) {
		s := newRecording(t, unpack(t, file), false)
		s.Kcoord.Start()
		rig.Await(t, "the offset to return", func() bool { return s.Kcoord.Offset("solo", topic) != -1 })
		s.expectOffset("solo", 7)
	})
}

// writeSetAside archives kcoord's latest data with an earlier copy of the broker's data. That copy still has the topic,
// but no mirrored offset. kcoord does not see the deletion, so releases since 0.7.0 also store that the topic is absent.
func writeSetAside(t *testing.T, file string) {
	dir, earlier := t.TempDir(), filepath.Join(t.TempDir(), "broker")
	s := newRecording(t, dir, false)
	broker := s.Broker().Dev
	rig.Check(t, broker.CreateTopic(topic))
	broker.Stop()
	rig.Check(t, os.RemoveAll(filepath.Join(broker.Data(), "reserve")))
	rig.Check(t, os.CopyFS(earlier, os.DirFS(broker.Data())))
	broker.Start()

	s.Kcoord.Start()
	s.commit("solo", noMember, 7)
	_, err := kadm.NewClient(broker.Franz(t)).DeleteTopic(t.Context(), topic)
	rig.Check(t, err)
	rig.Await(t, "the offset to be set aside", func() bool {
		return strings.Contains(s.Node().Log(), "deleted the offsets of deleted topics")
	})

	s.Node().Kill()
	broker.LoseDisk()
	rig.Check(t, os.Rename(earlier, broker.Data()))
	pack(t, dir, file)
}
