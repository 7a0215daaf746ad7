//go:build kafka && full

package survival

import (
	"flag"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/kcoord/kcoord/test/helpers/apps"
	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/testseed"
)

var (
	appPattern       = flag.String("apps", "", "regular expression that selects the applications of TestTable, TestUpgrade and TestRestores")
	operationPattern = flag.String("operations", "", "regular expression that selects the operations of TestTable")
)

const (
	// margin is how much longer than with Kafka alone an application may pause.
	margin = 5 * time.Second
	// initialRebalanceDelay is how long a broker delays the first rebalance of a group, and so also the one after a give-back.
	initialRebalanceDelay = 3 * time.Second
	// idleFetcherDelay is how long kafkajs waits for its fetcher of a broker that has none of its partitions. It waits before a rejoin,
	// and whenever its list of brokers changes. Gateways and coordinator brokers have no partitions.
	idleFetcherDelay = 5 * time.Second
)

// table has the results by operation and application.
type table map[string]map[string]result

func TestTable(t *testing.T) {
	for _, name := range selectApps(*appPattern) {
		describeApp(name, nil).Command(t) // nothing can be installed in the namespaces
	}
	pattern, err := regexp.Compile(*operationPattern)
	rig.Check(t, err)
	isLeftOut := func(op operation) bool { return !pattern.MatchString(op.name) }
	withDefaults := slices.DeleteFunc(slices.Clone(operations), isLeftOut)
	withShortSession := slices.DeleteFunc([]operation{killBroker}, isLeftOut)
	if len(withDefaults)+len(withShortSession) == 0 || len(selectApps(*appPattern)) == 0 {
		t.Fatal("-operations or -apps selects nothing")
	}
	rig.Isolate(t, func(network *rig.Network) {
		seed := testseed.Of(t)
		compareLayouts(t, "", network, nil, seed, withDefaults)
		compareLayouts(t, "-short-session", network, shortSession, seed, withShortSession)
	})
}

// compareLayouts runs operations with Kafka alone, and then in each layout. It adds the suffix to the names of its tests.
func compareLayouts(t *testing.T, suffix string, network *rig.Network, overrides rig.Settings, seed uint64, selected []operation) {
	if len(selected) == 0 {
		return
	}
	matching := slices.DeleteFunc(slices.Clone(operations), func(op operation) bool {
		return !slices.ContainsFunc(selected, func(s operation) bool { return s.like == op.name })
	})
	var alone table
	t.Run("kafka"+suffix, func(t *testing.T) {
		alone = measure(t, layout(kafkaAlone).on(network, overrides), seed, matching, (*workload).runAndLog)
	})
	for _, name := range slices.Sorted(maps.Keys(layouts)) {
		t.Run(name+suffix, func(t *testing.T) {
			if alone == nil {
				t.Fatalf("there is no control to compare with: use -run 'Table/(kafka|%s)'", name)
			}
			measure(t, layouts[name].on(network, overrides), seed, selected, control(alone).runAndCompare)
		})
	}
}

func measure(t *testing.T, start layout, seed uint64, ops []operation, run func(*workload, operation) map[string]result) table {
	s, results := startWorkload(t, start, seed, *appPattern), table{}
	defer func() { t.Logf("the longest pauses:\n%s", results) }()
	undisturbed := s.observe(func() {})
	for name, r := range undisturbed {
		if r.fate != survived {
			s.reportEnd(name, r)
		}
	}
	s.checkSharedConnections(undisturbed)
	for _, i := range s.random.Perm(len(ops)) {
		results[ops[i].name] = run(s, ops[i])
	}
	s.checkOutputs()
	return results
}

// checkSharedConnections fails the test if kafka-go loses a connection although nothing happens. Its application repeats
// such requests, so no pause would show the loss. The results must be from before the first operation, which can leave dead
// connections in the pool.
func (s *workload) checkSharedConnections(undisturbed map[string]result) {
	if log := undisturbed["kafka-go.copy"].log; strings.Contains(log, apps.LostConnection) {
		s.t.Errorf("kafka-go.copy has lost connections without a fault:\n%s", log)
	}
}

func (s *workload) runAndLog(op operation) map[string]result {
	results := s.run(op)
	for name, r := range results {
		if r.fate != survived || r.pause > margin {
			s.t.Logf("%s: %s\n%s", name, r, r.log)
		}
	}
	return results
}

// control has the results of Kafka alone.
type control table

func (c control) runAndCompare(s *workload, op operation) map[string]result {
	results := s.runAndLog(op)
	for _, name := range slices.Sorted(maps.Keys(results)) {
		got, alone := results[name], c[op.like][name]
		hasLimit := alone.fate == survived || op.name == "cut-off" // cutOffLimit needs no control
		isSlow := hasLimit && got.pause > c.limit(op, name)
		if name != failsWithKafka && (got.fate != survived || isSlow) {
			s.t.Errorf("%s, %s: %s, but %s with Kafka alone", op.name, name, got, alone)
		}
	}
	return results
}

// limit returns the longest pause that an application may have with kcoord.
func (c control) limit(op operation, app string) time.Duration {
	limit := c[op.like][app].pause + margin
	if app == "kafkajs.classic" {
		limit += idleFetcherDelay
		if op.name == "restart-brokers" { // kafkajs updates its brokers twice: when the connection drops, and after the next Metadata
			limit += idleFetcherDelay
		}
	}
	switch op.name {
	case "cut-off":
		return max(limit, cutOffLimit)
	case "give-back-and-take":
		return limit + initialRebalanceDelay
	}
	return limit
}

func (results table) String() string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	columns := slices.Sorted(maps.Keys(results))
	fmt.Fprintf(w, "application\t%s\n", strings.Join(columns, "\t"))
	for _, name := range appNames {
		row := []string{name}
		for _, op := range columns {
			if r, hasRun := results[op][name]; hasRun {
				row = append(row, r.String())
			}
		}
		if len(row) > 1 {
			fmt.Fprintln(w, strings.Join(row, "\t"))
		}
	}
	w.Flush()
	return text.String()
}
