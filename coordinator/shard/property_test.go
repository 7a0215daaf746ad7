package shard_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/storage"
)

// put is a write of a register, with what its client knows about the result.
type put struct {
	value string
	acked bool
}

// TestRandomScripts runs random requests with faults. It checks that no acknowledged write is lost, that no reply
// depends on records that are not durable, and that every request gets one reply, except parked ones. After a crash,
// the state must be the one that a replay of the log gives.
func TestRandomScripts(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := newHarness()
		sent := map[string][]*put{} // register → writes, in order
		gates := map[string]storage.Offset{}
		byName := map[string]*put{}
		seq, loads, asked := 0, 0, ""
		h.Replied = func(name string, r string, err error) {
			if err != nil {
				return
			}
			if h.Durable < gates[name] {
				t.Fatalf("%s got the reply %q when the log was durable to %d; it depends on %d", name, r, h.Durable, gates[name])
			}
			if p := byName[name]; p != nil {
				p.acked = true
			}
		}
		ask := func(a ask) string {
			seq++
			name := fmt.Sprintf("q%d", seq)
			if a.op == "put" {
				p := &put{value: fmt.Sprint(seq)}
				byName[name] = p
				key := a.box + "." + a.args
				sent[key] = append(sent[key], p)
				a.args += "=" + p.value
			}
			// The reply must not come before all earlier records and the request's own record are durable. If it comes
			// before Ask returns, only the earlier records are checked.
			gates[name] = h.End()
			outer, before := asked, loads
			asked = name
			h.Ask(name, a)
			asked = outer
			if loads == before { // during a load, other requests may have written records
				gates[name] = max(gates[name], h.End())
			}
			return name
		}
		boxes := []string{"a", "b", "c"}
		box := rapid.SampledFrom(boxes)
		register := rapid.SampledFrom([]string{"h", "x", "y"})
		// During the load of a box, other boxes are written, records become durable, or the disk fails.
		luck, loading := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "loads"), 0)), false
		onLoad := func(read string, _ int) error {
			if loading {
				return nil
			}
			loads++
			loading = true
			defer func() { loading = false }()
			switch other := boxes[luck.IntN(len(boxes))]; luck.IntN(5) {
			case 0:
				return errors.New("injected")
			case 1:
				h.Sync()
				gates[asked] = min(gates[asked], h.End()) // a failed append may have removed records
			case 2, 3:
				if other != read {
					ask(askOf("put", other, "x"))
				}
			}
			return nil
		}
		h.Log.OnLoad(onLoad)
		t.Repeat(map[string]func(*rapid.T){
			"put": func(t *rapid.T) { ask(askOf("put", box.Draw(t, "box"), register.Draw(t, "register"))) },
			"get": func(t *rapid.T) { ask(askOf("get", box.Draw(t, "box"), register.Draw(t, "register"))) },
			"wait": func(t *rapid.T) {
				ask(askOf("wait", box.Draw(t, "box"), register.Draw(t, "register")+"="+fmt.Sprint(seq+rapid.IntRange(1, 5).Draw(t, "later"))))
			},
			"sync":    func(t *rapid.T) { h.Sync() },
			"evict":   func(t *rapid.T) { h.Shard.Evict(h.Now) },
			"hold":    func(t *rapid.T) { h.Log.Hold() },
			"release": func(t *rapid.T) { h.Log.Release(rapid.IntRange(1, 3).Draw(t, "steps")); h.Sync() },
			"advance": func(t *rapid.T) { h.Advance(time.Duration(rapid.IntRange(1, 5).Draw(t, "s")) * time.Second) },
			"fail":    func(t *rapid.T) { h.Log.FailNext(errors.New("injected"), rapid.Bool().Draw(t, "written")) },
			"crash":   func(t *rapid.T) { h.Crash(); h.Log.OnLoad(onLoad) },
		})
		h.Log.OnLoad(nil)
		h.Log.Release(-1)
		h.Sync()
		if err := h.Shard.Open(); err != nil {
			t.Fatal(err)
		}
		for key, ps := range sent {
			b, r, _ := strings.Cut(key, ".")
			name := ask(askOf("get", b, r))
			h.Sync()
			got, ok := h.Replies[name]
			if !ok || got.Err != nil {
				t.Fatalf("%s: %+v, has a reply: %t", key, got, ok)
			}
			checkRegister(t, key, ps, got.Resp)
		}
		var live, replayed strings.Builder
		h.Machine.(checked).Dump(&live)
		fresh := newToy()
		if err := h.Replay(fresh.Apply); err != nil {
			t.Fatal(err)
		}
		fresh.Dump(&replayed)
		for line := range strings.Lines(live.String()) { // evicted boxes are not in memory
			if !strings.Contains(replayed.String(), line) {
				t.Fatalf("live:\n%s\nreplayed:\n%s", live.String(), replayed.String())
			}
		}
	})
}

func askOf(op, box, args string) ask { return ask{op: op, box: box, args: args} }

// checkRegister checks that the value is that of the last acknowledged write, or of a later write without a reply.
func checkRegister(t *rapid.T, key string, ps []*put, got string) {
	for i := len(ps) - 1; i >= 0; i-- {
		if ps[i].value == got {
			return
		}
		if ps[i].acked {
			t.Fatalf("%s is %q, but %q was acknowledged", key, got, ps[i].value)
		}
	}
	if got != "" {
		t.Fatalf("%s is %q, which was never written", key, got)
	}
}
