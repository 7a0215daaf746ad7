package topicinfo

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestSharedRequest(t *testing.T) {
	for topics, want := range map[string]string{
		"a b c b":      "a, b c",
		"a b denied b": "a, b, b, b denied, denied", // each caller gets its own error
	} {
		synctest.Test(t, func(t *testing.T) {
			var s sharedRequest[[]string]
			var mu sync.Mutex
			var asked []string
			ask := func(_ context.Context, names []string) ([]string, error) {
				time.Sleep(time.Millisecond) // fake time
				mu.Lock()
				defer mu.Unlock()
				asked = append(asked, strings.Join(names, " "))
				if slices.Contains(names, "denied") {
					return nil, errors.New("denied")
				}
				return names, nil
			}
			var callers sync.WaitGroup
			for name := range strings.FieldsSeq(topics) {
				callers.Go(func() {
					if got, err := s.do(t.Context(), []string{name}, ask); (err != nil) != (name == "denied") || err == nil && !slices.Contains(got, name) {
						t.Errorf("%s: got %v, %v", name, got, err)
					}
				})
				synctest.Wait()
			}
			callers.Wait()
			slices.Sort(asked)
			if strings.Join(asked, ", ") != want {
				t.Errorf("the requests were %q, want %s", asked, want)
			}
		})
	}
}
