package upstream

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
)

func TestNewIDWithSilentNeighbours(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(3, Topic{"a", id(1), 1}, Topic{"b", id(2), 1})
		var log strings.Builder
		up := f[1].open(t, Options{Addr: "node:1", DialTo: f.dial, Log: zerolog.New(&log)})
		<-up.Ready()
		verify := func(name string) error { return up.Topics().Verify(t.Context(), []string{name}) }
		silenceNeighbours := func(is bool) {
			f[2].with(func() { f[2].dropsDials = is })
			f[3].with(func() { f[3].dropsDials = is })
		}
		silenceNeighbours(true)
		f.each(func(b *broker) { b.topics["a"] = Topic{"a", id(3), 1} })
		for range 10 {
			if verify("a") == nil {
				t.Fatal("one broker has changed an id")
			}
			if err := verify("b"); err != nil {
				t.Fatalf("another topic waits too: %v", err)
			}
		}
		silenceNeighbours(false)
		time.Sleep(10 * time.Second)
		if err := verify("a"); err != nil || up.Topics().ID("a") != id(3) {
			t.Errorf("the topic has the id %x: %v", up.Topics().ID("a"), err)
		}
		up.Close()
		if n := strings.Count(log.String(), "the brokers [2 3] do not answer"); n != 1 {
			t.Errorf("%d warnings name the silent brokers:\n%s", n, &log)
		}
	})
}
