package server

import (
	"context"
	"errors"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/internal/cluster/brokersettings"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	// settingsMaxAge is how long a sidecar reuses the settings of its broker.
	settingsMaxAge = 10 * time.Second
	// deniedMaxAge replaces settingsMaxAge after a denial, because brokers log each one.
	deniedMaxAge = 30 * time.Second
	// settingsPatience limits each wait for the settings of a broker.
	settingsPatience = 3 * time.Second
	// applyTime is how long after its response a broker may take to apply a change.
	applyTime = 5 * time.Second
)

// ownBroker reads the settings of the broker whose ports this sidecar takes. All listeners share its requests.
type ownBroker struct {
	read    func(context.Context) (brokersettings.Running, error)
	changes chan struct{} // gets a signal when the settings have changed

	asking    sync.Mutex
	latest    atomic.Pointer[brokerAnswer]
	alteredAt atomic.Pointer[time.Time] // when the broker last accepted a change through this sidecar
}

// openOwnBroker connects s.ownBroker, and returns the guard of the brokers' settings.
func (s *server) openOwnBroker() settingsGuard {
	own, disconnectOwn := s.upstream.OwnBroker()
	others, disconnectOthers := s.upstream.Sender()
	s.onClose(func(context.Context) error { disconnectOwn(); disconnectOthers(); return nil })
	file, _ := s.config.ReadBrokersFile() // clearPort reports a file that cannot be read
	configured := s.config.BrokerID(file)
	s.ownBroker.read = func(ctx context.Context) (brokersettings.Running, error) {
		id := configured // with ZooKeeper, a starting broker shows its id only after the controller has reached it through this sidecar
		if c, isKnown := s.upstream.Cluster(); isKnown && c.NodeID >= 0 {
			id = c.NodeID
		}
		if id < 0 {
			return brokersettings.Running{}, errors.New("the broker has not identified itself yet")
		}
		return brokersettings.ReadRunning(ctx, own, id)
	}
	return settingsGuard{s, others}
}

// brokerAnswer is the latest answer of a broker.
type brokerAnswer struct {
	brokersettings.Running // after a denial, the last known settings

	askedAt  time.Time
	readAt   time.Time // the time of the latest request that was not denied
	isDenied bool      // kcoord's account lacks the right to read the settings
}

func (b *ownBroker) answer() brokerAnswer {
	if a := b.latest.Load(); a != nil {
		return *a
	}
	return brokerAnswer{}
}

// ask sends a request, unless the broker has answered one that was sent after since.
func (b *ownBroker) ask(ctx context.Context, since time.Time) error {
	b.asking.Lock()
	defer b.asking.Unlock()
	before, now := b.answer(), time.Now()
	if before.askedAt.After(since) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, settingsPatience)
	defer cancel()
	running, err := b.read(ctx)
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		before.askedAt, before.isDenied = now, true
		b.latest.Store(&before)
		return nil
	} else if err != nil {
		return err
	}
	b.latest.Store(&brokerAnswer{Running: running, askedAt: now, readAt: now})
	if !reflect.DeepEqual(running, before.Running) {
		wait.Signal(b.changes)
	}
	return nil
}

// awaitStart waits briefly for the settings of a broker that has started at the given time.
func (b *ownBroker) awaitStart(ctx context.Context, startedAt time.Time) {
	ctx, cancel := context.WithTimeout(ctx, settingsPatience)
	defer cancel()
	for b.ask(ctx, startedAt) != nil && wait.Sleep(ctx, 50*time.Millisecond) == nil {
	}
}

// refresh asks the broker again if its answer is old.
func (b *ownBroker) refresh(ctx context.Context, startedAt time.Time) {
	maxAge := settingsMaxAge
	switch a, altered := b.answer(), b.alteredAt.Load(); {
	case a.isDenied && a.askedAt.After(startedAt):
		maxAge = deniedMaxAge
	case a.askedAt.Before(startedAt), altered != nil && time.Since(*altered) < applyTime:
		maxAge = inspectInterval / 2
	}
	_ = b.ask(ctx, time.Now().Add(-maxAge)) // the status reports a broker that does not answer
}

// since returns the answer of a broker that has started at the given time. Of an older answer, only the dynamic settings last.
func (b *ownBroker) since(startedAt time.Time) brokerAnswer {
	a := b.answer()
	if a.readAt.Before(startedAt) {
		a.Static = nil
	}
	a.isDenied = a.isDenied && a.askedAt.After(startedAt)
	return a
}
