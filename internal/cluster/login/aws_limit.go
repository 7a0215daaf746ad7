package login

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// These constants limit the rate of IAM logins. MSK's smallest brokers accept four a second, from all clients together.
// loginWindow is a little longer than a second, because network delays can make logins arrive closer together than they were
// sent.
const (
	loginsPerWindow = 3
	loginWindow     = 1100 * time.Millisecond
)

// loginLimit spaces the logins at each broker.
type loginLimit struct {
	recent sync.Map // by address: a channel with an element for each login in the window
}

func (l *loginLimit) wait(ctx context.Context, addr string) error {
	entry, _ := l.recent.LoadOrStore(addr, make(chan struct{}, loginsPerWindow))
	recent := entry.(chan struct{})
	select {
	case recent <- struct{}{}:
		time.AfterFunc(loginWindow, func() { <-recent })
		return nil
	case <-ctx.Done():
		return fmt.Errorf("waiting for earlier logins at %s: %w", addr, ctx.Err())
	}
}
