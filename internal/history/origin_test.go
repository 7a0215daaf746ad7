package history

import "testing"

// Releases have stored these bytes, so they never change.
func TestStoredPhrases(t *testing.T) {
	for stored, text := range map[string]string{
		"\x01\x10\x04R\x04undo":                                            Undone,
		"\x01\x10\x04R\x14restore of the group":                            GroupRestored,
		"\x01\x10\x04R\x23restore to 2023-11-14T22:13:20.000Z":             RestoredTo + "2023-11-14T22:13:20.000Z",
		"\x01\x10\x08R\x15the topic was deleted":                           TopicDeleted,
		"\x01\x10\x0cR\x0aor expired":                                      MayHaveExpired,
		"\x01\x10\x04R\x28the brokers have lost the latest commits":        LostAtBroker,
		"\x01\x10\x04R\x2f__consumer_offsets has no record of this change": NotInLog,
		"\x01\x10\x0cR\x1e__consumer_offsets was deleted":                  LogDeleted,
		"\x01\x10\x04R\x2cthe broker had newer offsets after a restore":    NewerAtBroker,
	} {
		if e, ok := DecodeEvent([]byte(stored)); !ok || e.Detail != text {
			t.Errorf("%q is read as %+v", stored, e)
		}
	}
}
