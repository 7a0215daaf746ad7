package coordinator

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/group"
)

// If the output of the process's log blocks, shards must not block. When the output goes on, a line must say how many
// rebalances are missing.
func TestSlowLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := make(blockedWriter)
		n := &Node{o: Options{Log: zerolog.New(w)}, rebalances: rebalances{queue: make(chan group.Rebalance, 2)}}
		n.ctx, n.stop = context.WithCancel(t.Context())
		n.done.Go(n.logRebalances)
		for range 5 {
			n.groupEffect(group.Rebalance{Group: "g"})
			synctest.Wait()
		}
		<-w
		if line, want := <-w, `{"level":"warn","rebalances":2,"message":"too many rebalances at once: some were not logged"}`+"\n"; line != want {
			t.Errorf("logged %s, want %s", line, want)
		}
		<-w
		<-w
		n.stop()
		n.done.Wait()
	})
}

// blockedWriter blocks until each line is read.
type blockedWriter chan string

func (w blockedWriter) Write(line []byte) (int, error) {
	w <- string(line)
	return len(line), nil
}
