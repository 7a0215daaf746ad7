package kafka

import (
	"errors"
	"fmt"
	"testing"
)

func TestEachCloseReasonHasItsRow(t *testing.T) {
	for _, want := range closeReasons {
		if got := closeReasonOf(fmt.Errorf("wrapped: %w", want.err)); got != want {
			t.Errorf("the row of %q hides that of %q", got.err, want.err)
		}
		if want.label == "" && !errors.Is(want.err, errClientGone) {
			t.Errorf("%q has no label", want.err)
		}
	}
	if closeReasonOf(errors.New("unexpected")).label == "" {
		t.Error("an unexpected error has no label")
	}
}
