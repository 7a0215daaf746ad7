package demo

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/kcoord/kcoord/internal/wait"
)

func TestEachStepHasItsOwnLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := func(ctx context.Context) error { return wait.Sleep(ctx, stepLimit*3/4) }
		hang := func(ctx context.Context) error { return until(ctx, func() error { return errors.New("no leader") }) }
		part := Part{steps: func(*demo) []step { return []step{{"Start", slow}, {"Commit", slow}, {"Elect", hang}} }}
		err := (&demo{out: io.Discard}).runPart(t.Context(), part)
		if want := "step 3 (Elect): not done after 2m0s: no leader"; err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	})
}

func TestFailedStartQuotesOnlyItsCause(t *testing.T) {
	const script = `#!/bin/sh
echo '{"level":"warn","message":"unrelated"}' >&2
echo 'kcoord: the disk is full' >&2
exit 1
`
	kcoord := filepath.Join(t.TempDir(), "kcoord")
	if err := os.WriteFile(kcoord, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	err := Run(t.Context(), kcoord, "downgrade", io.Discard)
	want := "demo downgrade: step 1 (Start kcoord, and commit an offset in a transaction): kcoord exited during the start: exit status 1: the disk is full"
	if err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}
