package regexes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/group"
)

type fixedTopics struct{ catalog *group.Catalog }

func (f fixedTopics) Catalog() *group.Catalog      { return f.catalog }
func (fixedTopics) RefreshCatalog(context.Context) {}

var someTopics = fixedTopics{group.NewCatalog(7, []group.Topic{{Name: "ab"}, {Name: "aa"}, {Name: "ba"}})}

func TestResolve(t *testing.T) {
	for name, tc := range map[string]struct {
		topics fixedTopics
		denied func([]string) (map[string]bool, error)
		want   string
	}{
		"all":            {someTopics, nil, "{g map[(:[] a:[] a.:[aa ab]] 7 []}"},
		"denied":         {someTopics, func([]string) (map[string]bool, error) { return map[string]bool{"aa": true}, nil }, "{g map[(:[] a:[] a.:[ab]] 7 []}"},
		"unknown rights": {someTopics, func([]string) (map[string]bool, error) { return nil, errors.New("closed") }, ""},
		"unknown topics": {fixedTopics{}, nil, ""},
	} {
		r, got := New(t.Context(), tc.topics, zerolog.Nop()), ""
		r.Start(Job{Group: "g", Patterns: []string{"a.", "a", "("}, Denied: tc.denied, Send: func(req group.Request, _ func(group.Response, error)) { got = fmt.Sprint(req) }})
		r.Wait()
		if got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

// TestSlowMembers has members whose connections do not answer questions about rights.
func TestSlowMembers(t *testing.T) {
	r, release, resolved := New(t.Context(), someTopics, zerolog.Nop()), make(chan struct{}), make(chan struct{})
	var sent atomic.Int32
	slow := func(from, to int) {
		for i := from; i < to; i++ {
			r.Start(Job{
				Group: fmt.Sprint(i), Patterns: []string{".*"},
				Denied: func([]string) (map[string]bool, error) { <-release; return nil, nil },
				Send:   func(group.Request, func(group.Response, error)) { sent.Add(1) },
			})
		}
	}
	slow(0, 100)
	r.Start(Job{Group: "other", Patterns: []string{".*"}, Send: func(group.Request, func(group.Response, error)) { close(resolved) }})
	<-resolved
	slow(0, 2*maxJobs)
	close(release)
	r.Wait()
	if sent.Load() != maxJobs {
		t.Errorf("%d jobs have run", sent.Load())
	}
}

// slowResolver has 200 topics. Its expressions are durations, which match the topic 0 and take so long for each name.
type slowResolver struct {
	*Resolver
	mu      sync.Mutex
	results []string
}

func newSlowResolver(ctx context.Context) *slowResolver {
	topics := make([]group.Topic, 200)
	for i := range topics {
		topics[i].Name = fmt.Sprint(i)
	}
	r := &slowResolver{Resolver: New(ctx, fixedTopics{group.NewCatalog(7, topics)}, zerolog.Nop())}
	r.processors = make(chan struct{}, 1)
	r.compile = func(pattern string) func(string) bool {
		times, _, _ := strings.Cut(pattern, " ")
		each, _ := time.ParseDuration(times)
		return func(name string) bool {
			if !strings.HasSuffix(pattern, " once") || name == "0" {
				<-time.After(each)
			}
			return name == "0"
		}
	}
	return r
}

func (r *slowResolver) ask(id string, patterns ...string) {
	r.Start(Job{Group: id, Patterns: patterns, Send: func(req group.Request, _ func(group.Response, error)) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if result := req.(group.ResolveRegex); len(result.Topics)+len(result.TooSlow) > 0 {
			r.results = append(r.results, fmt.Sprint(id, " ", result.Topics, result.TooSlow))
		}
	}})
}

func (r *slowResolver) expectAfter(t *testing.T, d time.Duration, want ...string) {
	t.Helper()
	<-time.After(d)
	r.mu.Lock()
	defer r.mu.Unlock()
	slices.Sort(r.results)
	if !slices.Equal(r.results, want) {
		t.Errorf("got %q, want %q", r.results, want)
	}
	r.results = nil
}

func TestSlowExpressionsDelayNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newSlowResolver(t.Context())
		r.ask("g", "60ms", "10ms", "0s")
		r.expectAfter(t, time.Second, "g map[0s:[0]] []")
		r.ask("g", "60ms", "10ms", "1us")
		r.expectAfter(t, time.Second, "g map[1us:[0]] []")
		r.expectAfter(t, time.Minute, "g map[10ms:[0]] []", "g map[] [60ms]")
	})
}

func TestSlowExpressionsDelayNoOtherGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		r := newSlowResolver(ctx)
		for i := range 2 * maxRunning {
			r.ask(fmt.Sprint(i), "60ms")
		}
		r.expectAfter(t, 20*time.Second)
		r.ask("other", "0s")
		r.expectAfter(t, time.Second, "other map[0s:[0]] []")
		cancel()
		r.Wait()
	})
}

func TestPauseMakesNoExpressionTooSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newSlowResolver(t.Context())
		r.ask("g", "1m once")
		r.expectAfter(t, time.Hour, "g map[1m once:[0]] []")
	})
}
