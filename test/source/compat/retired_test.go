package compat

import "testing"

// TestReleasedRetiredIDs opens a retired transactional id. It stays retired until a producer starts.
func TestReleasedRetiredIDs(t *testing.T) {
	t.Parallel()
	eachRelease(t, "retired.zip", func(t *testing.T, file string) {
		dir := t.TempDir()
		s := newRecording(t, dir, false)
		s.Kcoord.Start()
		s.newProducer("unused")
		s.Kcoord.Admin("txns", "retire", "unused", "--yes")
		s.archive(dir, file)
	}, func(t *testing.T, file string) {
		s := newRecording(t, unpack(t, file), false)
		s.Kcoord.Start()
		s.expectOutput(`"retired":true`, "txns", "describe", "unused", "-o", "json")
		s.newProducer("unused")
		s.expectOutput(`"retired":false`, "txns", "describe", "unused", "-o", "json")
	})
}
