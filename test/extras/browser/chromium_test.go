//go:build browser

package browser

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

// chromium is a running browser.
type chromium struct {
	commands *os.File

	mu        sync.Mutex
	lastID    int
	pending   map[int]chan message
	listeners map[string]func(message) // by session
}

// message is a command, a response or an event of the DevTools protocol.
type message struct {
	ID      int             `json:"id,omitempty"`
	Session string          `json:"sessionId,omitempty"`
	Method  string          `json:"method,omitempty"`
	Params  json.RawMessage `json:"params,omitempty"`
	Result  json.RawMessage `json:"result,omitempty"`
	Error   json.RawMessage `json:"error,omitempty"`
}

type params = map[string]any

// sharedChromium starts the browser that all tests use.
var sharedChromium = sync.OnceValues(func() (*chromium, error) {
	t := rig.Shared()
	program, err := exec.LookPath(cmp.Or(os.Getenv("CHROMIUM"), "chromium"))
	if err != nil {
		return nil, fmt.Errorf("%w: install Chromium, or set CHROMIUM to its path", err)
	}
	cmd := exec.Command(program, "--headless", "--remote-debugging-pipe", "--user-data-dir="+t.TempDir(), "--disable-gpu", "--disable-quic",
		"--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync", "--no-proxy-server",
		"--disable-dev-shm-usage", "--hide-scrollbars", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
	if os.Geteuid() == 0 { // Chromium refuses to start as root with its sandbox
		cmd.Args = append(cmd.Args, "--no-sandbox")
	}
	theirCommands, commands, err := os.Pipe()
	rig.Check(t, err)
	responses, theirResponses, err := os.Pipe()
	rig.Check(t, err)
	cmd.ExtraFiles = []*os.File{theirCommands, theirResponses}
	err = cmd.Start()
	theirCommands.Close()
	theirResponses.Close()
	if err != nil {
		return nil, err
	}
	c := &chromium{commands: commands, pending: map[int]chan message{}, listeners: map[string]func(message){}}
	go c.read(responses)
	t.Cleanup(func() {
		commands.Close() // Chromium then exits, also if the test's process dies
		defer time.AfterFunc(patience, func() { cmd.Process.Kill() }).Stop()
		cmd.Wait()
	})
	return c, nil
})

func (c *chromium) read(responses *os.File) {
	defer responses.Close()
	for r := bufio.NewReader(responses); ; {
		line, err := r.ReadBytes(0)
		var m message
		if err != nil || json.Unmarshal(line[:len(line)-1], &m) != nil {
			return
		}
		c.mu.Lock()
		if response, ok := c.pending[m.ID]; ok {
			delete(c.pending, m.ID)
			response <- m
		} else if listen, ok := c.listeners[m.Session]; ok {
			listen(m)
		}
		c.mu.Unlock()
	}
}

// listen passes the events of a session to a function.
func (c *chromium) listen(session string, f func(message)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listeners[session] = f
}

const patience = time.Minute

// call sends a command, and decodes its response into result unless that is nil.
func (c *chromium) call(session, method string, p params, result any) error {
	response := make(chan message, 1)
	c.mu.Lock()
	c.lastID++
	command := params{"id": c.lastID, "method": method, "params": p}
	c.pending[c.lastID] = response
	c.mu.Unlock()
	if session != "" {
		command["sessionId"] = session
	}
	encoded, err := json.Marshal(command)
	if err != nil {
		return err
	}
	if _, err := c.commands.Write(append(encoded, 0)); err != nil {
		return fmt.Errorf("the browser has exited: %w", err)
	}
	select {
	case m := <-response:
		if m.Error != nil {
			return fmt.Errorf("%s: %s", method, m.Error)
		} else if result == nil {
			return nil
		}
		return json.Unmarshal(m.Result, result)
	case <-time.After(patience):
		return fmt.Errorf("%s: the browser does not respond", method)
	}
}
