//go:build unix

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// startWithFullPipe starts kcoord with a full pipe as stderr. It returns the reader's end.
func startWithFullPipe(t *testing.T, args ...string) (*exec.Cmd, *os.File) {
	r, w, err := os.Pipe()
	rig.Check(t, err)
	defer w.Close()
	raw, err := w.SyscallConn()
	rig.Check(t, err)
	raw.Control(func(fd uintptr) {
		for err == nil {
			_, err = syscall.Write(int(fd), make([]byte, 512))
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	cmd := exec.CommandContext(ctx, "kcoord", args...)
	cmd.Stderr = w
	rig.Check(t, cmd.Start())
	t.Cleanup(func() { cancel(); cmd.Wait(); r.Close() })
	return cmd, r
}

func TestLogReaderStopsNothing(t *testing.T) {
	t.Parallel()
	for _, reader := range []string{"ends", "stalls"} {
		t.Run(reader, func(t *testing.T) {
			at, monitoring := rig.Address(freeport.Address()), freeport.Address()
			cmd, pipe := startWithFullPipe(t, "dev", "--data", t.TempDir(), "--listen", string(at), "--http", monitoring, "--admin", "127.0.0.1:0")
			dropped := "0"
			if reader == "ends" {
				pipe.Close()
				dropped = "[1-9]"
			}
			for _, topic := range []string{"old", "new"} { // kcoord logs the deletion of a topic
				rig.Retry(t, "a topic", func() error { return at.CreateTopic(topic) })
				rig.Retry(t, "a commit", func() error { return at.Commit("g", topic, 1) })
				_, err := kadm.NewClient(kafkaClient(t, string(at))).DeleteTopic(t.Context(), topic)
				rig.Check(t, err)
			}
			rig.Retry(t, "the metric", func() error {
				return matchPage("http://"+monitoring+"/metrics", `kcoord_log_dropped_lines_total\{kind="other"\} `+dropped)
			})
			rig.Check(t, cmd.Process.Signal(syscall.SIGTERM))
			rig.Check(t, cmd.Wait())
		})
	}
}

func matchPage(url, pattern string) error {
	resp, err := http.Get(url)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if page, _ := io.ReadAll(resp.Body); !regexp.MustCompile(pattern).Match(page) {
		return fmt.Errorf("%s does not match %s", url, pattern)
	}
	return nil
}

func TestFailedStartExitsWithStalledLog(t *testing.T) {
	t.Parallel()
	cmd, _ := startWithFullPipe(t, "serve")
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 2 {
		t.Error(err)
	}
}
