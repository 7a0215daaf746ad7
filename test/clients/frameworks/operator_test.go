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

// awaitFinding waits for a finding whose next command is the cure.
func (o *operator) awaitFinding(a *application, kind string) {
	a.t.Helper()
	finding := regexp.MustCompile("finding " + kind + ` since \S+ next kcoord groups cure ` + regexp.QuoteMeta(a.group))
	rig.Retry(a.t, "the finding "+kind, func() error {
		if out, _ := o.describe(a); !finding.MatchString(out) { // for a group without offsets, the command prints the finding and fails
			return fmt.Errorf("the description is: %s", out)
		}
		return nil
	})
}

// cure runs the cure of a stopped application, and adds the exemption if kcoord prints one.
func (o *operator) cure(a *application, flags ...string) {
	a.t.Helper()
	var out string
	rig.Retry(a.t, "the cure", func() (err error) { // the members may still be leaving
		out, err = o.kcoord.Admin(append([]string{"groups", "cure", a.group, "--yes"}, flags...)...)
		if _, topics, asks := strings.Cut(out, "run: kcoord groups cure "+a.group); asks {
			flags = append(flags, strings.Fields(topics)...)
		}
		return err
	})
	advice := regexp.MustCompile(`add "(.*?)" to ` + exemptions + ` in each kcoord, and run kcoord config reload`)
	if match := advice.FindStringSubmatch(strings.Join(strings.Fields(out), " ")); match != nil {
		o.setEntry(a, match[1])
	}
}

// followManual takes the four steps of "Lift a refusal".
func (o *operator) followManual(a *application) {
	a.t.Helper()
	o.awaitFinding(a, "commits-refused")
	a.stop()
	o.cure(a)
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
