package txn

import (
	"testing"
	"time"

	"github.com/kcoord/kcoord/coordinator/txn/state"
)

// harnessAfter returns a harness that has run some lines of a script.
func harnessAfter(t *testing.T, lines ...string) *harness {
	s := script{h: newHarness(t.Errorf)}
	s.T = t
	for _, line := range lines {
		s.run(line)
	}
	return s.h
}

func TestAbortNamesItsTransaction(t *testing.T) {
	for age, want := range map[time.Duration]int16{0: none, time.Second: invalidTxnState} {
		h := harnessAfter(t, "init", "add t=a-0")
		got := h.do(ForceEnd{TransactionalID: "x", Started: h.Now.Add(-age)})
		if got != (Result{want}) {
			t.Errorf("abort of the transaction that began %v ago: %s", age, answer(got))
		}
	}
}

func TestRotationNeedsAnotherProducerID(t *testing.T) {
	h := harnessAfter(t, "init", "epoch to=32766", "add t=a-0")
	for _, fresh := range []ProducerID{h.producers["x"].ID, -1} {
		got := h.once(ForceEnd{TransactionalID: "x", Fresh: &fresh})
		if got != (NeedProducerID{}) {
			t.Errorf("with producer id %d: %s", fresh, answer(got))
		}
	}
}

func TestEndEpochNeedsAnAbortOfThatEpoch(t *testing.T) {
	for _, tc := range []struct {
		record string
		epoch  Epoch
		want   bool
	}{
		{"status=CompleteAbort as=7/3", 3, true},
		{"status=CompleteAbort as=7/3", 2, false},
		{"status=CompleteCommit as=7/3", 3, false},
		{"status=CompleteAbort as=7/32767", 32767, false},
	} {
		h := harnessAfter(t, "append "+tc.record, "crash")
		h.do(EndEpoch{TransactionalID: "x", Producer: Producer{ID: 7, Epoch: tc.epoch}})
		if h.Machine.dir.Find("x").epochOver != tc.want {
			t.Errorf("%+v: got the opposite", tc)
		}
	}
}

// TestSecondMoveDropsFencedProducers checks that a producer from before the first move cannot get the id of the second
// one, if another producer has worked in between.
func TestSecondMoveDropsFencedProducers(t *testing.T) {
	next := Producer{ID: 8}
	for name, tc := range map[string]struct {
		isUsed bool
		latest Former
		want   int
	}{
		"idle":        {false, Former{Producer: next, Status: state.Empty}, 2},
		"used":        {true, Former{Producer: next, Status: state.Empty}, 1},
		"committed":   {false, Former{Producer: next, Status: state.CompleteCommit}, 1},
		"later epoch": {false, Former{Producer: Producer{ID: 8, Epoch: 1}, Status: state.Empty}, 1},
	} {
		h := producerChange{Next: next, IsUsed: tc.isUsed, Formers: []Former{{Producer: Producer{ID: 7}}}}
		got := h.followedBy(tc.latest)
		if len(got) != tc.want {
			t.Errorf("%s: got %+v, want %d producers", name, got, tc.want)
		}
	}
}

// TestGiveBackWithTheOldProducerID covers a broker that still has the producer id from before the take.
func TestGiveBackWithTheOldProducerID(t *testing.T) {
	h := producerChange{Next: Producer{ID: 7, Epoch: 4}, Formers: []Former{{Producer: Producer{ID: 7, Epoch: 3}}}}
	for epoch, isFenced := range map[Epoch]bool{3: true, 4: false, 5: false} {
		got := h.answer(Pass{Action: ActCommit, Producer: Producer{ID: 7, Epoch: epoch}}, false)
		if (got.Code == producerFenced) != isFenced {
			t.Errorf("epoch %d: %s", epoch, answer(got))
		}
	}
}
