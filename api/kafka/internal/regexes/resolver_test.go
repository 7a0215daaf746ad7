package regexes

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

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
		"all":            {someTopics, nil, "{g map[(:[] a:[] a.:[aa ab]] 7}"},
		"denied":         {someTopics, func([]string) (map[string]bool, error) { return map[string]bool{"aa": true}, nil }, "{g map[(:[] a:[] a.:[ab]] 7}"},
		"unknown rights": {someTopics, func([]string) (map[string]bool, error) { return nil, errors.New("closed") }, ""},
		"unknown topics": {fixedTopics{}, nil, ""},
	} {
		r, got := New(t.Context(), tc.topics, zerolog.Nop()), ""
		r.Start(Job{Group: "g", Patterns: []string{"a.", "a", "("}, Denied: tc.denied, Send: func(req group.Request, _ func(group.Response, error)) { got = fmt.Sprint(req) }})
		if r.Wait(); got != tc.want {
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
	if r.Wait(); sent.Load() != maxJobs {
		t.Errorf("%d jobs have run", sent.Load())
	}
}
