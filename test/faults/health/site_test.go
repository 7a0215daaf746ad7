package health

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

func TestMain(m *testing.M) {
	slow.Overlap(5)
	rig.Main(m)
}

// site is a running set-up with a client.
type site struct {
	t      *testing.T
	nodes  []*rig.Node
	topic  string
	client []kgo.Opt
	// limit is the time after a fault in which kcoord must report it. Zero means the rig's patience, for a busy machine.
	limit time.Duration
}

// status is the output of kcoord status -o json.
type status struct {
	Healthy     bool
	Attention   []problem
	Unknown     []struct{ Reason string }
	NotVerified []string `json:"not_verified"`
}

type problem struct{ Kind, Text, Command string }

// statusOf also returns an incomplete status.
func statusOf(n *rig.Node) (s status, err error) {
	out, err := n.Admin("status", "-o", "json")
	if start := strings.Index(out, "{"); start >= 0 {
		err = json.NewDecoder(strings.NewReader(out[start:])).Decode(&s)
	}
	return s, err
}

var tags = regexp.MustCompile(`<[^>]*>`)

// pageOf returns the text of the view Now.
func pageOf(n *rig.Node) (string, error) {
	page, err := n.Page("/?wait=true")
	return html.UnescapeString(tags.ReplaceAllString(page, "")), err
}

func (s *site) running() []*rig.Node {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *rig.Node) bool { return !n.Runs() })
}

// commit commits with a new client, for enough groups to reach each coordinator broker.
func (s *site) commit() error {
	client, err := kgo.NewClient(s.client...)
	rig.Check(s.t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Second)
	defer cancel()
	var offsets kadm.Offsets
	offsets.AddOffset(s.topic, 0, 0, -1)
	for i := range 6 {
		if err := kadm.NewClient(client).CommitAllOffsets(ctx, fmt.Sprint("group", i), offsets); err != nil {
			return err
		}
	}
	return nil
}

// awaitHealth waits until the client commits, and until each node has verified the client's way and reports nothing.
func (s *site) awaitHealth() {
	s.t.Helper()
	rig.Retry(s.t, "a commit", s.commit)
	for _, n := range s.running() {
		rig.Retry(s.t, "a healthy "+n.String(), func() error {
			got, err := statusOf(n)
			page, pageErr := pageOf(n)
			if !got.Healthy || len(got.NotVerified) > 0 || !strings.Contains(page, "Nothing needs attention") {
				return errors.Join(err, pageErr, fmt.Errorf("the status is %+v", got))
			}
			return nil
		})
	}
}

// fault is what kcoord must say about a broken set-up.
type fault struct {
	kind string // empty: the text is among the steps that are not verified
	text string // a regular expression
	// inCommand is a regular expression for the output of the next command. If it is empty, text counts.
	inCommand   string
	stopsClient bool
}

// expect checks what each running node says about a fault that has just begun.
func (s *site) expect(f fault) {
	s.t.Helper()
	began := time.Now()
	stop := rig.InBackground(s.t, func(ctx context.Context) { // kcoord notices some faults only when a client meets them
		for ctx.Err() == nil {
			_ = s.commit()
			_ = wait.Sleep(ctx, time.Second)
		}
	})
	defer stop()
	var next string
	for i, n := range s.running() {
		var command string
		rig.Retry(s.t, fmt.Sprintf("%s to report %q", n, f.text), func() (err error) {
			command, err = f.shownBy(n)
			return err
		})
		if took := time.Since(began); i == 0 && s.limit > 0 && took > s.limit {
			s.t.Errorf("%s has reported %q only after %s", n, f.text, took)
		}
		if i == 0 {
			next = command
		}
	}
	if next != "" {
		s.expectInOutput(next, f)
	}
	if !f.stopsClient {
		rig.Retry(s.t, "a commit despite "+f.text, s.commit)
	} else if s.commit() == nil {
		s.t.Errorf("the client commits despite %q", f.text)
	}
}

// shownBy returns the fault's next command, or an error unless both the status and the page show the fault.
func (f fault) shownBy(n *rig.Node) (command string, _ error) {
	got, err := statusOf(n)
	if err != nil {
		return "", err
	}
	pattern, all := regexp.MustCompile(f.text), got.Attention
	if f.kind == "" {
		if !got.Healthy {
			return "", fmt.Errorf("there is an alarm: %+v", got)
		}
		for _, text := range got.NotVerified {
			all = append(all, problem{Text: text})
		}
	}
	i := slices.IndexFunc(all, func(p problem) bool { return p.Kind == f.kind && pattern.MatchString(p.Text) })
	if i < 0 {
		return "", fmt.Errorf("the status is %+v", got)
	}
	page, err := pageOf(n)
	if !strings.Contains(page, all[i].Text) || strings.Contains(page, "Nothing needs attention") != got.Healthy {
		return "", errors.Join(err, fmt.Errorf("the page lacks %q: %s", all[i].Text, strings.Join(strings.Fields(page), " ")))
	}
	return all[i].Command, nil
}

// expectInOutput runs a next command with the flags that kcoord status asks for.
func (s *site) expectInOutput(command string, f fault) {
	s.t.Helper()
	if !strings.HasPrefix(command, "kcoord check") {
		command += " --admin " + s.running()[0].Settings["admin"]
	}
	script := `kcoord() { "$0" "$@"; }; ` + command
	out, _ := exec.CommandContext(s.t.Context(), "sh", "-c", script, rig.Executable(s.t)).CombinedOutput() // a check may fail
	if f.inCommand == "" {
		f.inCommand = f.text
	}
	rig.Expect(s.t, strings.Join(strings.Fields(string(out)), " "), f.inCommand)
}

// expectQuiet asks a node again and again while something happens. The function isAllowed accepts the problems that are true then.
func (s *site) expectQuiet(n *rig.Node, isAllowed func(problem) bool, during func()) {
	s.t.Helper()
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(s.t.Context())
	defer cancel()
	asking.Go(func() {
		for isOver := false; !isOver; isOver = wait.Sleep(ctx, 300*time.Millisecond) != nil {
			got, err := statusOf(n)
			if alarms := slices.DeleteFunc(got.Attention, isAllowed); err != nil || len(alarms) > 0 {
				s.t.Errorf("%s raises an alarm: %+v, %v", n, alarms, err)
				return
			}
		}
	})
	during()
}

// restartNodes restarts each node in turn, and expects no alarm from the next one. A node that stays down for five seconds is
// rightly reported.
func (s *site) restartNodes() {
	s.t.Helper()
	for i, n := range s.nodes {
		began := time.Now()
		isSlowRestart := func(p problem) bool { return p.Kind == "silent-voter" && time.Since(began) > 5*time.Second }
		s.expectQuiet(s.nodes[(i+1)%len(s.nodes)], isSlowRestart, func() {
			n.Stop()
			n.Start()
			n.AwaitReady()
			rig.Retry(s.t, "a commit", s.commit)
		})
	}
	s.awaitHealth()
}

// silent returns the fault of a dead voter.
func silent(n *rig.Node, stopsClient bool) fault {
	return fault{kind: "silent-voter", text: fmt.Sprintf("Node %d does not respond", n.ID), stopsClient: stopsClient}
}
