//go:build kafka && full

package frameworks

import (
	"fmt"
	"maps"
	"os"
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

// operator runs a gateway with default settings. Parallel tests share it, because a second kcoord would abort their
// open transactions at its start.
type operator struct {
	broker *rig.Broker
	kcoord *rig.Node
	file   string

	mu      sync.Mutex
	entries map[string]string // the exemptions, by group
}

func newOperator(t *testing.T) *operator {
	t.Helper()
	o := &operator{broker: rig.Kafka(t), file: filepath.Join(t.TempDir(), "kcoord.yaml"), entries: map[string]string{}}
	rig.Check(t, os.WriteFile(o.file, nil, 0o600))
	o.kcoord = rig.NewGateway(o.broker, nil)
	o.kcoord.Flags = []string{"--config", o.file}
	o.kcoord.Start()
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
	before := len(o.kcoord.Log())
	rig.Check(a.t, o.kcoord.Signal(syscall.SIGHUP))
	rig.Await(a.t, "the new settings", func() bool { return strings.Contains(o.kcoord.Log()[before:], "SIGHUP: "+exemptions) })
}

// startWithOffsets returns a running application that has copied some records. Its next commits will be refused.
func (o *operator) startWithOffsets(t *testing.T, f framework) *application {
	t.Helper()
	a := newApplication(t, f, o.broker, o.kcoord.Address)
	o.setEntry(a, a.group+"=allow")
	a.startAsNewGroup()
	a.expectExactCopy()
	o.setEntry(a, "")
	return a
}

// describe returns the description of a group on one line.
func (o *operator) describe(a *application) (string, error) {
	out, err := o.kcoord.Admin("groups", "describe", a.group)
	return strings.Join(strings.Fields(out), " "), err
}

// awaitAdvice waits for the finding commits-refused with some advice, and returns the submatches.
func (o *operator) awaitAdvice(a *application, pattern string) (match []string) {
	a.t.Helper()
	advice := regexp.MustCompile(pattern)
	rig.Retry(a.t, "the advice "+pattern, func() error {
		out, _ := o.describe(a) // for a group without offsets, the command prints the finding and fails
		if match = advice.FindStringSubmatch(out); match == nil || !strings.Contains(out, "commits-refused") {
			return fmt.Errorf("the description is: %s", out)
		}
		return nil
	})
	return match
}

// advisedEntry returns the exemption that kcoord prints.
func (o *operator) advisedEntry(a *application) string {
	a.t.Helper()
	return o.awaitAdvice(a, `Stop the application first.* add "(.*?)" to `+exemptions+` in each kcoord, and send SIGHUP`)[1]
}

// restartAsAdvised follows the advice for an application that was exempted while it ran.
func (o *operator) restartAsAdvised(a *application) {
	a.t.Helper()
	o.awaitAdvice(a, "Stop all instances of the application.* Start the application")
	a.stop()
	a.start()
}

// expectRecovery checks the copy, and that no finding about refusals remains.
func (o *operator) expectRecovery(a *application) {
	a.t.Helper()
	a.expectExactCopy()
	rig.Retry(a.t, "the end of the findings", func() error {
		out, err := o.describe(a)
		if strings.Contains(out, "commits-refused") || strings.Contains(out, "went-past-refused") {
			return fmt.Errorf("the description is: %s", out)
		}
		return err
	})
}
