package rig

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/creack/pty"
)

// Prompt runs an admin command in a terminal, and waits until it asks a question. The returned function answers the
// question, waits for the command's end, and returns its further output.
func (n *Node) Prompt(args ...string) (answer func(line string) string) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), 2*patience)
	cmd := command(ctx, n.t, n.Executable, n.withAdmin(args))
	terminal, err := pty.Start(cmd)
	n.t.Cleanup(cancel)
	Check(n.t, err)
	var shown transcript
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer terminal.Close()
		_, _ = io.Copy(&shown, terminal) // Linux reports the command's end as an error
		_ = cmd.Wait()
	}()
	Retry(n.t, "a question", func() error {
		if !strings.Contains(shown.String(), "?") {
			return fmt.Errorf("the terminal shows %q", &shown)
		}
		return nil
	})
	return func(line string) string {
		before := len(shown.String())
		fmt.Fprintln(terminal, line)
		<-ended
		return shown.String()[before:]
	}
}
