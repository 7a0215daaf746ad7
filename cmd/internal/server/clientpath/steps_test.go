package clientpath

import (
	"context"
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestRefusedLoginIsAnAnswer(t *testing.T) {
	for cause, want := range map[error]bool{io.EOF: true, context.DeadlineExceeded: true, kerr.SaslAuthenticationFailed: false} {
		if got := new(entrance).entering(View{}, cause).isUnanswered; got != want {
			t.Errorf("%v: unanswered is %t, want %t", cause, got, want)
		}
	}
}
