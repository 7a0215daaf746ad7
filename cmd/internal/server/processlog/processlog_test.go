package processlog

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/internal/panics"
)

// TestMain also is the process that TestFatalExit starts.
func TestMain(m *testing.M) {
	cause := os.Getenv("TEST_FATAL")
	if cause == "" {
		os.Exit(m.Run())
	}
	l := Open(os.Stderr)
	l.HandlePanics()
	l.Logger.Info().Msg(strings.Repeat("more than a pipe holds ", 50_000))
	if cause == "storage" {
		l.StorageFailed(errors.New(cause))
	}
	panics.Catch(func() { defer panics.Exit(); panic(cause) })
}

func TestFatalExit(t *testing.T) {
	unread, stalled, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer unread.Close()
	defer stalled.Close()
	for _, c := range []struct {
		cause, message string // without a message, the reader has stalled
		status         int
	}{{"storage", "}\nkcoord: storage\n", 70}, {"shard", "}\npanic: shard\n\ngoroutine", 2}, {"storage", "", 70}} {
		var out bytes.Buffer
		cmd := exec.Command(os.Args[0])
		cmd.Env, cmd.Stderr = append(os.Environ(), "TEST_FATAL="+c.cause), &out
		if c.message == "" {
			cmd.Stderr = stalled
		}
		if err := cmd.Run(); cmd.ProcessState.ExitCode() != c.status || !strings.Contains(out.String(), c.message) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestRepeatedPanicDoesNotFloodTheLog(t *testing.T) {
	var out bytes.Buffer
	l := Open(&out)
	l.HandlePanics()
	defer panics.SetHandler(nil)
	synctest.Test(t, func(t *testing.T) {
		for range 90 {
			panics.Catch(func() { panic("frequent") })
			time.Sleep(time.Second)
		}
		panics.Catch(func() { panic("rare") })
	})
	if log := out.String(); strings.Count(log, "\n") != 3 || !strings.Contains(log, `"panic":"rare","total":91,"stack":"goroutine`) {
		t.Error(log)
	}
}
