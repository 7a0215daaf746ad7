package cluster

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/internal/panics"
)

const (
	// A poll first asks askedAtOnce brokers. For each broker that fails, it asks another one, up to maxAsked brokers in all.
	askedAtOnce, maxAsked = 3, 8
	// After its first answer, a poll waits up to secondWait for the second answer, and then up to thirdWait for the third.
	secondWait, thirdWait = time.Second, 250 * time.Millisecond
	// maxOverdue is the timeout of a poll's request to one broker. If a poll ends before that request does, later polls skip the
	// broker until the request has ended. So a hanging broker delays polls only about once per maxOverdue.
	maxOverdue = 10 * time.Second
)

// rigor is an option of poll. It says whether the answer of one broker is enough if the cluster has two brokers.
type rigor bool

const lenient, strict rigor = false, true

// poll asks some of the brokers at once, and returns their answers. It leaves a slow request running, and later polls skip
// that broker until the request has ended.
func poll[T any](ctx context.Context, c *Client, brokers []int32, r rigor, ask func(context.Context, int32) (T, error)) (answers []T, failure error) {
	type result struct {
		node   int32
		answer T
		err    error
	}
	asking, cancel := context.WithTimeout(context.WithoutCancel(ctx), maxOverdue)
	results, pending, rest := make(chan result, maxAsked), map[int32]bool{}, brokers
	var timeout <-chan time.Time
	for asked, isLate := 0, false; !isLate; {
		for ; len(rest) > 0 && len(pending)+len(answers) < askedAtOnce && asked < maxAsked; rest = rest[1:] {
			node := rest[0]
			if _, isOverdue := c.overdue.Load(node); !isOverdue {
				pending[node], asked = true, asked+1
				go func() {
					var answer T
					err := panics.Try(func() (err error) {
						answer, err = ask(asking, node)
						return err
					})
					results <- result{node, answer, err}
				}()
			}
		}
		if len(pending) == 0 {
			break
		}
		select {
		case <-ctx.Done():
			cancel()
			return nil, ctx.Err()
		case <-timeout:
			isLate = true
		case got := <-results:
			delete(pending, got.node)
			if got.err != nil {
				failure = cmp.Or(failure, fmt.Errorf("broker %d: %w", got.node, got.err))
			} else if answers = append(answers, got.answer); len(answers) == 1 {
				timeout = time.After(secondWait)
			} else {
				timeout = time.After(thirdWait)
			}
		}
	}
	for node := range pending {
		c.overdue.Store(node, true)
	}
	go func() {
		defer cancel()
		for range pending {
			c.overdue.Delete((<-results).node)
		}
	}()

	switch {
	case len(answers) >= 2, len(answers) == 1 && (len(brokers) == 1 || len(brokers) == 2 && r == lenient):
		return answers, nil
	case len(answers) == 0 && failure != nil:
		return nil, failure
	}
	return nil, fmt.Errorf("no second broker confirms who leads, and a single one may be cut off from its cluster: %w", kerr.BrokerNotAvailable)
}
