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

	"github.com/kcoord/kcoord/test/rig"
	"github.com/kcoord/kcoord/test/testseed"
)

var (
	appPattern       = flag.String("apps", "", "regular expression that selects the applications of TestTable")
	operationPattern = flag.String("operations", "", "regular expression that selects the operations of TestTable")
)

// margin is how much longer than with Kafka alone an application may pause.
const margin = 5 * time.Second

// failsWithKafka is the only application that a failure with Kafka alone excuses. It does not survive a new coordinator.
const failsWithKafka = "kafkajs.copy"

// table has the results by operation and application.
type table map[string]map[string]result

func TestTable(t *testing.T) {
	seed := testseed.Of(t)
	pattern, err := regexp.Compile(*operationPattern)
	rig.Check(t, err)
	selected := slices.DeleteFunc(slices.Clone(operations), func(op operation) bool { return !pattern.MatchString(op.name) })
	matching := slices.DeleteFunc(slices.Clone(operations), func(op operation) bool {
		return !slices.ContainsFunc(selected, func(s operation) bool { return s.like == op.name })
	})
	if len(selected) == 0 || !slices.ContainsFunc(appNames, regexp.MustCompile(*appPattern).MatchString) {
		t.Fatal("-operations or -apps selects nothing")
	}
	var control table
	t.Run("kafka", func(t *testing.T) { control = measure(t, kafkaAlone, seed, matching) })
	for _, name := range slices.Sorted(maps.Keys(layouts)) {
		t.Run(name, func(t *testing.T) {
			results := measure(t, layouts[name], seed, selected)
			if control == nil {
				t.Fatalf("there is no control to compare with: use -run 'Table/(kafka|%s)'", name)
			}
			for _, op := range selected {
				compare(t, op, results[op.name], control[op.like])
			}
		})
	}
}

func measure(t *testing.T, start layout, seed uint64, ops []operation) table {
	s, results := startSite(t, start, seed, *appPattern), table{}
	defer func() { t.Logf("the longest pauses:\n%s", results) }()
	for _, i := range s.random.Perm(len(ops)) {
		results[ops[i].name] = s.run(ops[i])
		for name, r := range results[ops[i].name] {
			if r.fate != survived || r.pause > margin {
				t.Logf("%s: %s\n%s", name, r, r.log)
			}
		}
	}
	s.checkOutputs()
	return results
}

func compare(t *testing.T, op operation, results, control map[string]result) {
	for _, name := range slices.Sorted(maps.Keys(results)) {
		got, alone := results[name], control[name]
		limit := alone.pause + margin
		if op.name == "cut-off" {
			limit = max(limit, cutOffLimit)
		}
		hasFailed := got.fate != survived && !(name == failsWithKafka && alone.fate != survived)
		isSlow := alone.fate == survived && got.pause > limit
		if hasFailed || isSlow {
			t.Errorf("%s, %s: %s, but %s with Kafka alone", op.name, name, got, alone)
		}
	}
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
