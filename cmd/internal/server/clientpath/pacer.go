package clientpath

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/kcoord/kcoord/internal/panics"
)

const (
	attemptTimeout = 3 * time.Second
	maxPause       = 10 * time.Minute
)

// pacer slows down the attempts to reach an address that accepts connections, but has never answered. The server at that address
// probably refuses kcoord's certificate or account, and logs each attempt.
type pacer struct{ byAddress sync.Map }

// pace is the state of one address. Only one attempt runs at a time.
type pace struct {
	hasWorked bool
	pause     time.Duration
	retryAt   time.Time
	err       error
}

func (p *pacer) of(address string) *pace {
	state, _ := p.byAddress.LoadOrStore(address, &pace{})
	return state.(*pace)
}

func (p *pacer) hasWorked(address string) bool { return p.of(address).hasWorked }

// attempt calls try and returns its error. While the address is backing off after a failure, attempt returns the previous error
// instead. An address that is known to work never backs off.
func (p *pacer) attempt(ctx context.Context, address string, isKnown bool, try func(context.Context) error) error {
	state := p.of(address)
	state.hasWorked = state.hasWorked || isKnown
	if time.Now().Before(state.retryAt) {
		return state.err
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	state.err = panics.Try(func() error { return try(ctx) })
	state.hasWorked = state.hasWorked || state.err == nil
	op, isOp := errors.AsType[*net.OpError](state.err)
	hasConnected := !isOp || op.Op != "dial"
	if !state.hasWorked && hasConnected {
		state.retryAt = time.Now().Add(state.pause)
		state.pause = min(max(2*state.pause, interval), maxPause)
	}
	return state.err
}
