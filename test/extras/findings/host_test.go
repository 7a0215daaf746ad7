//go:build kafka && full

package findings

import (
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// host is a process that runs applications. Each line of its input has a number and a command, with tabs between the words:
//
//	start NAME PROGRAM TOPIC,... SETTING=VALUE...
//	stop NAME
//	TOOL ARGUMENT...
//
// It runs the commands concurrently, and answers each with "result NUMBER: ok" or an error. Both hosts have the programs
// subscribe and assign. Only Java has the tools, and the programs rewind, streams and connect.
type host struct {
	process  *rig.Process
	input    io.Writer
	commands atomic.Int64
}

func startJava(t *testing.T) *host {
	classPath, err := rig.JavaClient(rig.ConnectVersion, "connect-file", "connect-mirror", "kafka-streams", "kafka-tools")
	rig.Check(t, err)
	return startHost(t, "Java", rig.Java(t.Context(), classPath, "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "testdata/Host.java"))
}

func startPython(t *testing.T) *host {
	python, err := rig.Python(rig.ConfluentKafka)
	rig.Check(t, err)
	return startHost(t, "Python", exec.CommandContext(t.Context(), python, "testdata/host.py"))
}

// startHost gives the process a low priority. Otherwise its hundreds of threads would slow the broker's restart.
func startHost(t *testing.T, name string, program *exec.Cmd) *host {
	rig.Check(t, program.Err)
	cmd := exec.CommandContext(t.Context(), "nice", append([]string{"-n", "10"}, program.Args...)...)
	input, err := cmd.StdinPipe()
	rig.Check(t, err)
	return &host{process: rig.Background(t, name, cmd), input: input}
}

// run sends a command, and waits for its result.
func (h *host) run(words ...string) error {
	number, logFrom := h.commands.Add(1), len(h.process.Log())
	if _, err := fmt.Fprintf(h.input, "%d\t%s\n", number, strings.Join(words, "\t")); err != nil {
		return err
	}
	for began := time.Now(); h.process.Runs() && time.Since(began) < patience; time.Sleep(100 * time.Millisecond) {
		_, rest, _ := strings.Cut(h.process.Log()[logFrom:], fmt.Sprintf("result %d: ", number))
		result, _, isComplete := strings.Cut(rest, "\n")
		switch {
		case strings.HasPrefix(result, "ok"):
			return nil
		case isComplete:
			return fmt.Errorf("%q: %s", words, result)
		}
	}
	return fmt.Errorf("%q: the host has not answered", words)
}
