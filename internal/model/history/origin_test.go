package history

import "testing"

// Releases have stored these bytes, so they never change.
func TestStoredPhrases(t *testing.T) {
	for stored, origin := range map[string]Origin{
		"\x01\x10\x04R\x04undo":                                            Undone,
		"\x01\x10\x04R\x14restore of the group":                            GroupRestored,
		"\x01\x10\x04R\x23restore to 2023-11-14T22:13:20.000Z":             RestoredTo,
		"\x01\x10\x08R\x15the topic was deleted":                           TopicDeleted,
		"\x01\x10\x04R\x16the topic has returned":                          TopicReturned,
		"\x01\x10\x0cR\x0aor expired":                                      MayHaveExpired,
		"\x01\x10\x04R\x28the brokers have lost the latest commits":        LostAtBroker,
		"\x01\x10\x04R\x2f__consumer_offsets has no record of this change": NotInLog,
		"\x01\x10\x0cR\x1e__consumer_offsets was deleted":                  LogDeleted,
		"\x01\x10\x04R\x2cthe broker had newer offsets after a restore":    NewerAtBroker,
	} {
		e, ok := DecodeEvent([]byte(stored))
		if !ok || e.Origin() != origin {
			t.Errorf("%q has the origin %d, not %d", stored, e.Origin(), origin)
		}
		e.By.User = "alice"
		if origin != Undone && origin != GroupRestored && origin != RestoredTo {
			origin = Request
		}
		if e.Origin() != origin {
			t.Errorf("the reason %q has the origin %d, not %d", e.Detail, e.Origin(), origin)
		}
	}
}

func TestOtherReasonsAreOnlyText(t *testing.T) {
	for _, reason := range []string{
		"", "Undo", "undo ", "restore to ", "restore to last week", "restore to 2023-11-14T22:13:20Z", "restore to 2023-11-14T2:13:20,000Z",
		RestoreReason(codecTime) + ".", WasOff.Phrase(), TransactionDetail(7),
	} {
		e := Event{Kind: Reset, By: Actor{User: "alice"}, Detail: reason}
		if e.Origin() != Request || e.IsTransactional() {
			t.Errorf("%q has the origin %d, or counts as a transaction", reason, e.Origin())
		}
	}
}

func TestStoredPhraseOfATransaction(t *testing.T) {
	for text, want := range map[string]bool{"a transaction of producer 7": true, "another text": false} {
		if e := (Event{Kind: Committed, IsCommit: true, Detail: text}); e.IsTransactional() != want {
			t.Errorf("%q: want %t", text, want)
		}
	}
}
