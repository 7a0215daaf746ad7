package compat

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestReleasedUnwrittenMarkers lets a topic return after a release has completed a commit without it. Without the stored marker,
// the current build would abort the topic's records. It runs kcoord dev, whose broker accepts no transactions of another kcoord.
func TestReleasedUnwrittenMarkers(t *testing.T) {
	t.Parallel()
	eachRelease(t, "markers.zip", writeUnwrittenMarker, func(t *testing.T, file string) {
		broker := rig.DevWith(t, rig.Settings{"data": filepath.Join(unpack(t, file), "node")})
		if got := broker.Committed(topic); !slices.Equal(got, []string{"acknowledged"}) {
			t.Errorf("the committed records are %q, want the acknowledged one", got)
		}
	})
}

// writeUnwrittenMarker archives the coordinator's latest data with an earlier copy of the topics, in which the transaction is open.
func writeUnwrittenMarker(t *testing.T, file string) {
	dir := t.TempDir()
	dev := rig.DevWith(t, rig.Settings{"data": filepath.Join(dir, "node")}).Dev
	s := &recording{Site: &rig.Site{Kcoord: rig.Alone(dev)}, t: t}
	_, err := kadm.NewClient(dev.Franz(t)).CreateTopic(t.Context(), 1, 1, map[string]*string{"retention.ms": new("-1")}, topic)
	rig.Check(t, err)
	p := s.Kcoord.NewProducer("writer", rig.V1)
	p.Write(topic, "acknowledged")

	topics, earlier := filepath.Join(dev.Data(), "dataplane"), filepath.Join(t.TempDir(), "dataplane")
	dev.Stop()
	rig.Check(t, os.CopyFS(earlier, os.DirFS(topics)))
	dev.Start()
	_, err = kadm.NewClient(dev.Franz(t)).DeleteTopic(t.Context(), topic)
	rig.Check(t, err)
	dev.Stop() // kcoord forgets that it has seen the deletion
	dev.Start()
	p.Commit()
	rig.Await(t, "the stored marker", func() bool { return s.describe(producer{Name: "writer"}).State == "CompleteCommit" })

	dev.Kill()
	rig.Check(t, errors.Join(os.RemoveAll(topics), os.Rename(earlier, topics)))
	pack(t, dir, file)
}
