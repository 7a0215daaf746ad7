package ownership

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

func TestKeysOfNamesDoNotOverlap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringMatching(`[a\x00]{0,3}`)
		id, label, other := text.Draw(t, "id"), text.Draw(t, "label"), text.Draw(t, "other")
		key := Key(id, label)
		if gotID, gotLabel, ok := ParseKey(key); !ok || gotID != id || gotLabel != label {
			t.Fatalf("parsed as %q, %q, %t", gotID, gotLabel, ok)
		}
		if strings.HasPrefix(string(key), string(Prefixes(other)[1])) != (id == other) {
			t.Fatalf("the key %q and the prefix of %q", key, other)
		}
	})
}

func TestLateLookupDoesNotUndoClaim(t *testing.T) {
	var s State
	now := time.Unix(1, 0)
	s.Handle(now, false, Ask{Question: Question{Claim: true}, Fresh: 7}, nil)
	s.Handle(now, false, Learn{Answer: Answer{Owner: Kcoord}}, nil)
	if got := s.Handle(now, false, Ask{}, nil); got != (Answer{Owner: Broker, Stamp: 7, IsClaimed: true}) {
		t.Fatalf("got %v", got)
	}
}

func TestAskersAreBounded(t *testing.T) {
	var s State
	now := time.Unix(1, 0)
	ask := func(asker string) {
		s.Handle(now, false, Ask{Question: Question{Claim: true, Asker: asker}}, nil)
	}
	for i := range 100_000 {
		ask(fmt.Sprint("member-", i))
	}
	if s.Size() > maxAskerBytes+1000 {
		t.Fatalf("the state takes %d bytes", s.Size())
	}
	now = now.Add(2 * askerAge)
	ask("later")
	if askers := s.Handle(now, false, Inspect{}, nil).(Status).Askers; len(askers) != 1 || !askers["later"].Equal(now) {
		t.Fatalf("%d askers are left", len(askers))
	}
}

func TestUnreadableMoveHoldsItsName(t *testing.T) {
	var s State
	s.Apply(0, Prefixes("g")[0], []byte("{"))
	if err := s.Admit(time.Unix(1, 0), true); err != ErrHeld { //nolint:errorlint // it is not wrapped
		t.Fatalf("got %v", err)
	}
}

func TestKeysOfTheHistoryArePrivateButNotLoaded(t *testing.T) {
	event := history.Key{Stream: history.Events, Name: entity.Name{Kind: entity.Txn, ID: "a"}}.Bytes()
	for _, key := range [][]byte{event, history.Watched.Prefix()} {
		if _, _, isLoaded := ParseKey(key); isLoaded || !IsPrivate(key) {
			t.Errorf("key %q", key)
		}
	}
}
