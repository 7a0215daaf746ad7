package upstream

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestNewPassword changes the password in both orders. Sessions are short, and the broker often closes all connections.
func TestNewPassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker()
		b.password = "first"
		var log lines
		login := NewLogin(withPassword("first").SASL, zerolog.New(&log))
		up := b.open(t, Options{Account: Account{SASL: login}})
		<-up.Ready()
		markers := up.Markers()
		defer markers.Close()
		write := func() error {
			_, err := markers.Write(t.Context(), 4, kmsg.NewPtrWriteTxnMarkersRequest())
			return err
		}
		works := func(when, password string) {
			t.Helper()
			for _, disturb := range []func(){func() {}, func() { time.Sleep(10 * time.Second) }, func() { b.hangUp(); time.Sleep(10 * time.Second) }} { // fake time
				disturb()
				if err := write(); err != nil {
					t.Fatalf("%s: %v", when, err)
				}
			}
			if _, token, _ := login.Authenticate(t.Context(), ""); !strings.HasSuffix(string(token), password) {
				t.Errorf("%s: franz-go would send %q", when, token)
			}
		}
		works("at the start", "first")
		login.Replace(withPassword("mistyped").SASL)
		works("after a mistyped password", "first")
		login.Replace(withPassword("second").SASL)
		works("before the broker has the password", "first")
		b.with(func() { b.password = "second" })
		time.Sleep(10 * time.Second) // fake time
		works("after the broker has it too", "second")
		if logged := strings.Join(log.next(), ""); strings.Count(logged, "does not work yet") != 2 || strings.Count(logged, "has accepted") != 1 {
			t.Error(logged)
		}

		b.with(func() { b.password = "third" })
		for range 60 {
			time.Sleep(time.Second) // fake time
			write()
		}
		if write() == nil {
			t.Fatal("the broker has accepted an old password")
		}
		login.Replace(withPassword("third").SASL)
		works("at once after a late reload", "third")
	})
}

// TestTwoReloadsWithoutLogin checks that kcoord keeps a password that no link has tried yet.
func TestTwoReloadsWithoutLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker()
		b.password = "first"
		login := NewLogin(withPassword("first").SASL, zerolog.Nop())
		up := b.open(t, Options{Account: Account{SASL: login}})
		<-up.Ready()
		login.Replace(withPassword("second").SASL)
		synctest.Wait()
		login.Replace(withPassword("third").SASL)
		login.Replace(withPassword("fourth").SASL)
		b.with(func() { b.password = "third" })
		b.hangUp()
		time.Sleep(10 * time.Second) // fake time
		if err := up.Down(); err != nil {
			t.Error(err)
		}
	})
}
