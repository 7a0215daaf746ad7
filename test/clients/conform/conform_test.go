package conform

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/kcoord/kcoord/test/clients/conform/scenario"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

// settings apply to kcoord and to Kafka. They shorten the timers that scenarios wait for. Sessions are long, so
// that a slow machine ends none. A scenario that waits for the end of a session shortens it for its own group.
var settings = rig.Settings{
	"group.min.session.timeout.ms":                                "500",
	"group.initial.rebalance.delay.ms":                            "0",
	"group.max.size":                                              "20",
	"group.consumer.min.session.timeout.ms":                       "500",
	"group.consumer.session.timeout.ms":                           "60000",
	"group.consumer.min.heartbeat.interval.ms":                    "100",
	"group.consumer.heartbeat.interval.ms":                        "200",
	"group.consumer.max.size":                                     "20",
	"group.consumer.assignment.interval.ms":                       "1000",
	"offsets.retention.check.interval.ms":                         "500",
	"offset.metadata.max.bytes":                                   "4096",
	"transaction.max.timeout.ms":                                  "900000",
	"transaction.abort.timed.out.transaction.cleanup.interval.ms": "200",
}

// start starts a kcoord that behaves like Kafka where it has a choice.
func start(t *testing.T, n *rig.Node) scenario.Target {
	t.Helper()
	n.Flags = []string{"--properties", rig.WriteProperties(t, settings)}
	n.Settings["transaction.offset.commit.legacy"] = "allow"
	n.Settings["transaction.stale.connection.fencing"] = "false"
	n.Start()
	n.AwaitReady()
	return scenario.Target{Address: string(n.Address), Restart: func() error {
		n.Kill()
		return n.TryStart()
	}}
}

func TestDev(t *testing.T) {
	t.Parallel()
	s := devSuite(t, func(t *testing.T) scenario.Target { return start(t, rig.NewDev(t, nil)) })
	s.atOnce = 12
	s.run(t)
}

func devSuite(t *testing.T, startDev func(*testing.T) scenario.Target) suite {
	return suite{
		scenarios: pick(t, coordinatorScenarios+"|^legacy/", needRealBroker),
		shared:    startDev(t),
		private:   startDev,
	}
}

func TestEachTranscriptHasOneScenario(t *testing.T) {
	var files, want []string
	rig.Check(t, filepath.WalkDir("testdata", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files = append(files, path)
		}
		return err
	}))
	for _, s := range scenario.All() {
		want = append(want, transcriptFile(s))
	}
	slices.Sort(files)
	slices.Sort(want)
	if !slices.Equal(files, want) {
		t.Errorf("the files in testdata do not match the scenarios:\n%s", compare(strings.Join(want, "\n"), strings.Join(files, "\n")))
	}
}

func transcriptFile(s scenario.Scenario) string { return filepath.Join("testdata", s.Name+".txt") }

// coordinatorScenarios matches the scenarios of kcoord's own coordinators, except those for old clients and quorums.
const coordinatorScenarios = `^(group|consumer|offsets|txn|crash|bugs|better)/`

// pick returns the scenarios that match a regular expression, without the exclusions.
func pick(t *testing.T, pattern string, exclusions ...exclusion) []scenario.Scenario {
	t.Helper()
	selected := regexp.MustCompile(pattern)
	picked := slices.DeleteFunc(scenario.All(), func(s scenario.Scenario) bool { return !selected.MatchString(s.Name) })
	for _, e := range exclusions {
		for _, pattern := range e.patterns {
			before := len(picked)
			picked = slices.DeleteFunc(picked, func(s scenario.Scenario) bool { return matches(pattern, s) })
			if len(picked) == before {
				t.Fatalf("the exclusion %q (%s) matches no scenario", pattern, e.reason)
			}
		}
	}
	return picked
}

// matches reports whether a regular expression matches a scenario's whole name.
func matches(pattern string, s scenario.Scenario) bool {
	return regexp.MustCompile("^(" + pattern + ")$").MatchString(s.Name)
}

// suite runs scenarios as subtests.
type suite struct {
	scenarios []scenario.Scenario
	atOnce    int // default: 4
	shared    scenario.Target

	// private starts a target for a scenario that restarts it or runs a quorum. If it is nil, scenarios restart the
	// shared target, one at a time and after all others.
	private func(*testing.T) scenario.Target

	// differences contains, by scenario, a text that the first differing line must contain.
	differences map[string]string

	afterEach func(*testing.T) // may be nil

	record bool // write the transcripts instead of comparing them
}

func (s suite) target(t *testing.T, sc scenario.Scenario) scenario.Target {
	if s.private != nil && sc.NeedsOwnTarget() {
		return s.private(t)
	}
	return s.shared
}

func (s suite) run(t *testing.T) {
	t.Helper()
	if !s.runSelected(t) {
		t.Fatal("no scenario was selected")
	}
}

// runSelected reports whether -run has selected any scenario. It does not use t.Parallel: most scenarios only wait, so
// more of them can run at once than there are cores.
func (s suite) runSelected(t *testing.T) bool {
	t.Helper()
	var ran atomic.Bool
	subtest := func(sc scenario.Scenario) {
		t.Run(sc.Name, func(t *testing.T) {
			ran.Store(true)
			s.runOne(t, sc)
			if s.afterEach != nil {
				s.afterEach(t)
			}
		})
	}
	var running sync.WaitGroup
	slots := make(chan struct{}, cmp.Or(s.atOnce, 4))
	var exclusive []scenario.Scenario
	for _, sc := range s.scenarios {
		if s.private == nil && sc.NeedsOwnTarget() {
			exclusive = append(exclusive, sc)
			continue
		}
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			subtest(sc)
		})
	}
	running.Wait()
	for _, sc := range exclusive {
		subtest(sc)
	}
	return ran.Load()
}

func (s suite) runOne(t *testing.T, sc scenario.Scenario) {
	if s.record {
		transcript, err := sc.Play(s.target(t, sc), "")
		if err != nil {
			t.Fatalf("the scenario failed, so it was not recorded:\n%s", transcript)
		}
		rig.Check(t, os.MkdirAll(filepath.Dir(transcriptFile(sc)), 0o755))
		rig.Check(t, os.WriteFile(transcriptFile(sc), []byte(transcript), 0o644))
		return
	}
	want, err := os.ReadFile(transcriptFile(sc))
	rig.Check(t, err)
	play := func() error {
		got, _ := sc.Play(s.target(t, sc), string(want)) // the transcript shows the error
		return judge(string(want), got, s.differences[sc.Name])
	}
	err = play()
	reason := secondAttempts[sc.Name]
	if err != nil && reason != "" {
		t.Logf("RETRY: %s gets a second attempt, because %s: %v", t.Name(), reason, err)
		err = play()
	}
	rig.Check(t, err)
}

// judge returns an error unless two transcripts are equal. If a difference is expected, the first differing line must
// contain its text instead.
func judge(want, got, expected string) error {
	d := compare(want, got)
	switch {
	case d == nil && expected != "":
		return fmt.Errorf("the expected difference %s no longer occurs", expected)
	case d == nil:
		return nil
	case expected == "":
		return fmt.Errorf("the transcript differs from Kafka's %s", d)
	case !strings.Contains(d.got, expected):
		return fmt.Errorf("expected a difference with %s, but found another one %s", expected, d)
	}
	return nil
}

// difference is the first line in which two texts differ.
type difference struct {
	before    []string
	want, got string
}

// compare returns nil for equal texts.
func compare(want, got string) *difference {
	if want == got {
		return nil
	}
	w, g := strings.Split(want+"(end)", "\n"), strings.Split(got+"(end)", "\n")
	i := 0
	for i < min(len(w), len(g))-1 && w[i] == g[i] {
		i++
	}
	if strings.HasPrefix(g[i], "! ") { // an error can have several lines
		g[i] = strings.Join(g[i:], "\n")
	}
	return &difference{w[:i], w[i], g[i]}
}

func (d *difference) String() string {
	context := strings.Join(d.before[max(0, len(d.before)-3):], "\n      ")
	return fmt.Sprintf("in line %d:\n      %s\nwant  %s\ngot   %s", len(d.before)+1, context, d.want, d.got)
}

func TestJudge(t *testing.T) {
	for _, c := range []struct {
		got, expected string
		passes        bool
	}{
		{"a\nb\n", "", true},
		{"a\nX\n", "", false},
		{"a\n", "", false},
		{"a\nb\nc\n", "", false},
		{"a\nX\n", "X", true},
		{"a\nb\n", "X", false},
		{"Y\nX\n", "X", false},
	} {
		if err := judge("a\nb\n", c.got, c.expected); (err == nil) != c.passes {
			t.Errorf("transcript %q with the expected difference %q: got error %v", c.got, c.expected, err)
		}
	}
}
