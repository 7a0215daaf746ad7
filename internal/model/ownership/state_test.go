package ownership

import (
	"errors"
	"slices"
	"testing"
	"time"
)

// testName is a State with the inputs that a machine would give it.
type testName struct {
	State
	now time.Time
	has bool
}

func newName(requests ...Request) *testName {
	n := &testName{now: time.Unix(1, 0)}
	for _, req := range requests {
		n.do(req)
	}
	return n
}

func (n *testName) do(req Request) any {
	return n.Handle(n.now, n.has, req, func(key, value []byte) { n.Apply(0, key, value) })
}

func (n *testName) after(d time.Duration) *testName {
	n.now = n.now.Add(d)
	return n
}

func withRecords(labels ...string) *testName {
	n := newName()
	for _, label := range labels {
		n.Apply(0, Key("", label), []byte("{}"))
	}
	return n
}

func phase(serves Owner) Log { return Log{Move: Move{Phase: "test", Serves: serves, Stamp: 2}} }

var (
	foundAtBroker = Learn{Answer: Answer{Owner: Broker, Stamp: 1}}
	foundNew      = Learn{Answer: Answer{Owner: Kcoord}}
	foundHidden   = Learn{Answer: Answer{Owner: Kcoord, IsHidden: true}}
)

func TestAdmit(t *testing.T) {
	for name, tc := range map[string]struct {
		n    *testName
		want error
	}{
		"unknown":                  {newName(), ErrUnknown},
		"stored":                   {&testName{has: true}, nil},
		"private record":           {withRecords("mirror"), nil},
		"only a producer change":   {withRecords(ProducerChange), ErrUnknown},
		"producer change and more": {withRecords(ProducerChange, "mirror"), nil},
		"move, kcoord serves":      {newName(phase(Kcoord)), nil},
		"move, broker serves":      {newName(phase(Broker)), ErrAtBroker},
		"move, nobody serves":      {newName(phase(Nobody)), ErrHeld},
		"at the broker":            {newName(foundAtBroker).after(idleAfter - 1), ErrAtBroker},
		"idle at the broker":       {newName(foundAtBroker).after(idleAfter), ErrUnknown},
		"new":                      {newName(foundNew).after(newFor - 1), nil},
		"no longer new":            {newName(foundNew).after(newFor), ErrUnknown},
		"hidden":                   {newName(foundHidden).after(idleAfter - 1), nil},
		"hidden, just asked":       {newName(foundHidden).after(idleAfter + handledWithin - 1), nil},
		"hidden for too long":      {newName(foundHidden).after(idleAfter + handledWithin), ErrUnknown},
		"no owner found":           {newName(Learn{}), ErrUnknown},
		"taken, then deleted":      {newName(foundAtBroker, Log{Move: Move{Phase: Done, Serves: Kcoord}}), ErrUnknown},
	} {
		err := tc.n.Admit(tc.n.now, tc.n.has)
		if !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", name, err, tc.want)
		}
	}
}

func TestHiddenNameIsAskedAgainBeforeItsRequestsFail(t *testing.T) {
	n := newName(foundHidden).after(idleAfter)
	if err := n.AdmitQuestion(n.now, n.has, Question{}); !errors.Is(err, ErrUnknown) {
		t.Errorf("got %v, want %v", err, ErrUnknown)
	}
}

func TestAdmitQuestion(t *testing.T) {
	for _, tc := range []struct {
		q                       Question
		unknown, held, atBroker error
	}{
		{Question{}, ErrUnknown, ErrHeld, nil},
		{Question{NoWait: true}, ErrUnknown, nil, nil},
		{Question{Claim: true}, nil, ErrHeld, nil},
		{Question{IsListed: true}, nil, ErrHeld, nil},
		{Question{Recheck: true}, ErrUnknown, ErrHeld, ErrUnknown},
	} {
		for n, want := range map[*testName]error{newName(): tc.unknown, newName(phase(Nobody)): tc.held, newName(foundAtBroker): tc.atBroker} {
			err := n.AdmitQuestion(n.now, false, tc.q)
			if !errors.Is(err, want) {
				t.Errorf("%+v: got %v, want %v", tc.q, err, want)
			}
		}
	}
}

func TestBrokerGetsNoNameOfKcoord(t *testing.T) {
	for _, q := range []Question{{Claim: true}, {IsListed: true}} {
		for n, want := range map[*testName]Owner{{has: true}: Kcoord, withRecords("mirror"): Kcoord, newName(phase(Kcoord)): Kcoord, newName(): Broker} {
			got := n.do(Ask{Question: q}).(Answer)
			if got.Owner != want {
				t.Errorf("%+v about %+v: the owner is %v", q, n, got.Owner)
			}
		}
	}
	n := &testName{has: true}
	n.do(foundAtBroker)
	err := n.Admit(n.now, false)
	if !errors.Is(err, ErrUnknown) {
		t.Errorf("a late look-up counts after kcoord has deleted the name: %v", err)
	}
}

func TestStampLastsWhileTheBrokerServes(t *testing.T) {
	for name, tc := range map[string]struct {
		n    *testName
		req  Request
		want Stamp
	}{
		"claim":              {newName(foundAtBroker), Ask{Question: Question{Claim: true}, Fresh: 2}, 1},
		"second look-up":     {newName(foundAtBroker).after(idleAfter), Learn{Answer: Answer{Owner: Broker, Stamp: 2}}, 1},
		"new, then found":    {newName(foundNew), foundAtBroker, 1},
		"move without break": {newName(foundAtBroker), phase(Broker), 1},
		"move with a break":  {newName(foundAtBroker, phase(Nobody)), phase(Broker), 2},
	} {
		tc.n.do(tc.req)
		got := tc.n.do(Ask{})
		if got != (Answer{Owner: Broker, Stamp: tc.want}) {
			t.Errorf("%s: got %+v, want stamp %d", name, got, tc.want)
		}
	}
}

func TestFirstPhaseChecksTheOwner(t *testing.T) {
	for i, tc := range []struct {
		n    *testName
		to   Owner
		want error
	}{
		{newName(), Kcoord, nil},
		{newName(), Broker, ErrWrongOwner},
		{&testName{has: true}, Kcoord, ErrWrongOwner},
		{newName(phase(Kcoord)), Broker, ErrMoving},
	} {
		err, _ := tc.n.do(Log{IsFirst: true, Move: Move{Phase: "test", To: tc.to}}).(error)
		if !errors.Is(err, tc.want) {
			t.Errorf("case %d: got %v, want %v", i, err, tc.want)
		}
	}
}

func TestGiveBackKeepsOnlyTheProducerChange(t *testing.T) {
	n := withRecords("mirror", ProducerChange)
	n.do(Log{Move: Move{Phase: Done, Serves: Broker}})
	n.do(Write{Records: []Record{{Label: "late", Value: []byte("{}")}}})
	if !slices.Equal(n.Labels(), []string{ProducerChange}) {
		t.Errorf("the records are %q", n.Labels())
	}
}

func TestNewOwnerDropsAskers(t *testing.T) {
	n := newName(foundAtBroker, Ask{Question: Question{Asker: "m"}}).after(idleAfter)
	n.do(foundNew)
	askers := n.do(Inspect{}).(Status).Askers
	if len(askers) > 0 {
		t.Errorf("got %v", askers)
	}
}

// TestPartlyReadableMoveHoldsItsName has a record whose owner is decoded before the error.
func TestPartlyReadableMoveHoldsItsName(t *testing.T) {
	n := newName()
	n.Handle(n.now, false, phase(Kcoord), func(key, value []byte) {
		n.Apply(0, key, append(value[:len(value)-1], `,"phase":1}`...))
	})
	err := n.Admit(n.now, true)
	if !errors.Is(err, ErrHeld) {
		t.Errorf("got %v", err)
	}
}
