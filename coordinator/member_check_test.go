package coordinator

import (
	"bytes"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/internal/membercheck"
	"github.com/kcoord/kcoord/storage/memlog"
)

// heldWriter accepts nothing until released is closed.
type heldWriter struct {
	bytes.Buffer
	released chan struct{}
}

func (w *heldWriter) Write(line []byte) (int, error) {
	<-w.released
	return w.Buffer.Write(line)
}

func TestSlowLogLosesNoDoubt(t *testing.T) {
	const doubts = 5000
	out := &heldWriter{released: make(chan struct{})}
	b := memlog.New(Index)
	defer b.Close()
	n, err := Open(Options{Backend: b, Shards: 1, Log: zerolog.New(zerolog.SyncWriter(out)).Level(zerolog.WarnLevel)})
	noError(t, err)
	for range doubts {
		n.groupEffect(membercheck.Doubt{Group: "g"})
	}
	close(out.released)
	n.Close()
	if got := strings.Count(out.String(), "has passed refused offsets"); got != doubts {
		t.Errorf("the log has %d of %d doubts", got, doubts)
	}
}
