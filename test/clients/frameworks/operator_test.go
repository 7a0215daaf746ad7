//go:build kafka && full

package frameworks

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const exemptions = "transaction.offset.commit.legacy.groups"

// operator runs gateways with default settings. Parallel tests share them, because a second kcoord would abort their
// open transactions at its start.
type operator struct {
	broker *rig.Broker
	nodes  *rig.Cluster
	kcoord *rig.Node // the first of the nodes
	file   string

	mu      sync.Mutex
	entries map[string]string // the exemptions, by group
}

func newOperator(t *testing.T) *operator {
	t.Helper()
	broker := rig.Kafka(t)
	o := operatorOf(t, broker, rig.Alone(rig.NewGateway(broker, nil)))
	o.kcoord.Start()
	return o
}

// operatorOf gives a settings file to nodes that do not run yet.
func operatorOf(t *testing.T, broker *rig.Broker, nodes *rig.Cluster) *operator {
	t.Helper()
	o := &operator{broker: broker, nodes: nodes, kcoord: nodes.Nodes[0], file: filepath.Join(t.TempDir(), "kcoord.yaml"), entries: map[string]string{}}
	rig.Check(t, os.WriteFile(o.file, nil, 0o600))
	for _, n := range nodes.Nodes {
		n.Flags = []string{"--config", o.file}
	}
	return o
}

// setEntry replaces the entry of an application's group, and waits until kcoord has read it.
func (o *operator) setEntry(a *application, entry string) {
	a.t.Helper()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.entries[a.group] = entry
	text := exemptions + ": |\n  " + strings.Join(slices.Sorted(maps.Values(o.entries)), "\n  ")
	rig.Check(a.t, os.WriteFile(o.file, []byte(text), 0o600))
	for _, n := range o.nodes.Nodes {
		before := len(n.Log())
		rig.Check(a.t, n.Signal(syscall.SIGHUP))
		rig.Await(a.t, "the new settings", func() bool { return strings.Contains(n.Log()[before:], "SIGHUP: "+exemptions) })
	}
}

// startAsNewGroup returns a running application that has no offsets. Its first commits will be refused.
func (o *operator) startAsNewGroup(t *testing.T, f framework) *application {
	t.Helper()
	a := newApplication(t, f, o.broker, o.kcoord.Address)
	a.startAsNewGroup()
	return a
}

// startWithOffsets returns a running application that has copied some records. Its next commits will be refused.
func (o *operator) startWithOffsets(t *testing.T, f framework) *application {
	t.Helper()
	a := newApplication(t, f, o.broker, o.kcoord.Address)
	o.setEntry(a, a.group+"=allow")
	a.startAsNewGroup()
	a.expectCopy()
	o.setEntry(a, "")
	return a
}

// describe returns the description of a group on one line.
func (o *operator) describe(group string) (string, error) {
	out, err := o.kcoord.Admin("groups", "describe", group)
	return strings.Join(strings.Fields(out), " "), err
}

// awaitFinding waits for the finding commits-refused, whose next command must be the cure.
func (o *operator) awaitFinding(t *testing.T, group string) {
	t.Helper()
	finding := regexp.MustCompile(`finding commits-refused since \S+ next kcoord groups cure ` + regexp.QuoteMeta(group))
	rig.Retry(t, "the finding commits-refused", func() error {
		if out, _ := o.describe(group); !finding.MatchString(out) { // for a group without offsets, the command prints the finding and fails
			return fmt.Errorf("the description is: %s", out)
		}
		return nil
	})
}

func (o *operator) awaitEndOfFinding(t *testing.T, group string) {
	t.Helper()
	rig.Retry(t, "the end of the finding", func() error {
		out, err := o.describe(group)
		if strings.Contains(out, "commits-refused") {
			return fmt.Errorf("the description is: %s", out)
		}
		return err
	})
}

// runCure runs the cure until it succeeds, or asks for a choice. It returns the output on one line.
func (o *operator) runCure(t *testing.T, group string, flags ...string) (out string, asks bool) {
	t.Helper()
	rig.Retry(t, "the cure", func() (err error) { // the members may still be leaving
		out, err = o.kcoord.Admin(append([]string{"groups", "cure", group, "--yes"}, flags...)...)
		exit, _ := errors.AsType[*exec.ExitError](err)
		if asks = exit != nil && exit.ExitCode() == 3 && strings.Contains(out, "choose between --go-back and --keep"); asks {
			return nil
		}
		return err
	})
	return strings.Join(strings.Fields(out), " "), asks
}

// cure cures the group of a stopped application, and follows the advice that kcoord prints. It goes back if kcoord asks.
func (o *operator) cure(a *application) (hasAsked bool) {
	a.t.Helper()
	out, hasAsked := o.runCure(a.t, a.group)
	if hasAsked {
		a.mayRepeat = len(a.output())
		out, _ = o.runCure(a.t, a.group, "--go-back")
	}
	if strings.Contains(out, "Set enable.auto.commit=false") && a.autoCommits() {
		a.commits = manually
	}
	advice := regexp.MustCompile(`add "(.*?)" to ` + exemptions + ` in each kcoord, and run kcoord config reload`)
	if match := advice.FindStringSubmatch(out); match != nil {
		o.setEntry(a, match[1])
	}
	return hasAsked
}

// followManual takes the four steps of "Lift a refusal", and checks the copy. The cure may ask only after an auto-commit.
func (o *operator) followManual(a *application) {
	a.t.Helper()
	o.awaitFinding(a.t, a.group)
	a.stop()
	if autoCommits := a.autoCommits(); o.cure(a) && !autoCommits {
		a.t.Error("the cure has asked for a choice, although only transactions have committed")
	}
	a.start()
	o.expectRecovery(a)
}

func (o *operator) expectRecovery(a *application) {
	a.t.Helper()
	a.expectCopy()
	o.awaitEndOfFinding(a.t, a.group)
}
