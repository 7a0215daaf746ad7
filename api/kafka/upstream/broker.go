package upstream

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/groupconfig"
)

// After a request that changes topics, kcoord refreshes its topic metadata fastRefreshes times, at intervals of fastRefresh. One
// refresh is not enough, because a broker may respond to the request before its metadata shows the change.
const (
	fastRefresh   = 100 * time.Millisecond
	fastRefreshes = 10
)

// ErrUnavailable means that the broker could not be asked.
var ErrUnavailable = errors.New("upstream: the broker cannot be reached")

// Broker is the broker behind kcoord, or in gateway mode the cluster.
type Broker struct {
	o      Options
	topics Topics
	cancel context.CancelFunc
	done   chan struct{} // closed when Broker.run has returned
	ready  chan struct{}
	tried  chan struct{} // closed when a refresh has succeeded, or has failed once for each seed

	questions chan *question
	hedges    chan *question // see askHedged
	intervals chan intervals
	changed   chan struct{} // signals that clients have changed topics through kcoord
	versions  atomic.Pointer[kmsg.ApiVersionsResponse]
	cluster   atomic.Pointer[Cluster]
	nodes     atomic.Pointer[nodes]
	current   atomic.Pointer[string] // in gateway mode: address of the broker that answered the last refresh
	fallback  fallback
	localAddr atomic.Pointer[string] // in sidecar mode: address that the broker behind kcoord advertises
	denials   denials

	groupSettings   *groupconfig.Cache
	authorizers     authorizers
	hostACLs        hostACLs
	nodeCheckDenied atomic.Pointer[time.Time] // when a broker last denied the request of checkNodeID

	// Only Broker.run uses these fields.
	second      *secondLink // link to a second broker, which may know more topics; see moveToBetter
	neighbours  []string    // in sidecar mode: the addresses of the other live brokers
	lists       slowLists
	listLog     zerolog.Logger // writes one line a minute
	newIDs      dispute
	deletions   dispute
	isReady     bool   // whether the channel ready is closed
	hasCompared bool   // whether the first list of topics was compared with that of a second broker
	tries       int    // number of attempts to refresh; the count stops once Broker.tried is closed
	refusals    int    // number of responses in a row that came from another cluster
	bypassAddr  string // the address that the last bypass warning named, or unknownBroker; empty: no warning
}

// Open starts to watch the broker, which need not be running yet.
func Open(o Options) *Broker {
	o.setDefaults()
	o.closeWhenSilent()
	ctx, cancel := context.WithCancel(context.Background())
	b := &Broker{
		o: o, cancel: cancel, done: make(chan struct{}), ready: make(chan struct{}), tried: make(chan struct{}),
		questions: make(chan *question), hedges: make(chan *question),
		intervals: make(chan intervals, 1), changed: make(chan struct{}, 1),
	}
	b.topics.init(b)
	b.listLog = o.Log.Sample(&zerolog.BurstSampler{Burst: 1, Period: time.Minute})
	b.denials.log, b.denials.denied = o.Log, map[Right]map[resource]time.Time{}
	if o.HasNoClients {
		b.denials.log = zerolog.Nop()
	}
	b.nodes.Store(&nodes{})
	b.hostACLs.init(o.WatchHostACLs)
	b.groupSettings = groupconfig.New(groupConfigs{b, b.link()}, o.Log)
	if o.WatchAuthorizer && b.gateway() {
		b.authorizers.recheck = make(chan struct{}, 1)
		go b.watchAuthorizers(ctx)
	}
	go b.run(ctx)
	return b
}

// intervals are the settings that Configure changes.
type intervals struct{ refresh, maxAge time.Duration }

// Configure changes Options.Refresh and MaxAge. It does not wait, even if a broker hangs. It is not safe for concurrent
// use.
func (b *Broker) Configure(refresh, maxAge time.Duration) {
	select {
	case <-b.intervals: // replace settings that Broker.run has not read yet
	default:
	}
	b.intervals <- intervals{refresh, maxAge}
}

// Close stops watching the broker. It does not wait for a running call of OnDeleted, because that can take long.
// OnDeleted is not called again.
func (b *Broker) Close() {
	b.cancel()
	<-b.done
}

// Ready returns a channel that is closed after the first successful refresh.
func (b *Broker) Ready() <-chan struct{} { return b.ready }

// Down returns the error of the latest refresh, or nil.
func (b *Broker) Down() error {
	b.topics.mu.RLock()
	defer b.topics.mu.RUnlock()
	return b.topics.down
}

// awaitCluster waits until the first refresh has checked the cluster id. A broker of another cluster must not get requests: it
// would apply markers and records to its own topics of the same names. If all seeds have failed, awaitCluster returns the latest
// error.
func (b *Broker) awaitCluster(ctx context.Context) error {
	select {
	case <-b.ready:
		return nil
	default:
	}
	ctx, cancel := context.WithTimeout(ctx, b.o.Timeout)
	defer cancel()
	if err := b.await(ctx, b.tried); err != nil {
		return err
	}
	if err := b.Down(); err != nil {
		return err
	}
	return b.await(ctx, b.ready)
}

func (b *Broker) await(ctx context.Context, event <-chan struct{}) error {
	select {
	case <-event:
		return nil
	case <-b.done:
		return ErrUnavailable
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUnavailable, ctx.Err())
	}
}

// Versions returns the broker's latest ApiVersions response, or nil if there was none yet. Do not change it.
func (b *Broker) Versions() *kmsg.ApiVersionsResponse { return b.versions.Load() }

// Topics returns the view of the broker's topics.
func (b *Broker) Topics() *Topics { return &b.topics }

// run refreshes kcoord's view of the broker's topics, and sends the Metadata requests for callers that ask about topics. Callers
// that arrive during a request share the next request.
func (b *Broker) run(ctx context.Context) {
	defer close(b.done)
	var others sync.WaitGroup
	defer others.Wait()
	others.Go(func() { b.groupSettings.Run(ctx) })
	others.Go(func() { b.answerHedges(ctx) })
	if !b.o.HasNoClients {
		others.Go(func() { b.retestRights(ctx) })
	}
	if b.o.WatchHostACLs {
		others.Go(func() { b.watchHostACLs(ctx) })
	}
	l := b.anyLink()
	l.onVersions = func(resp *kmsg.ApiVersionsResponse) {
		if !reflect.DeepEqual(b.Versions(), resp) { // keep the old pointer if nothing has changed, because callers compare pointers
			b.versions.Store(resp)
		}
	}
	l.onMetadata = b.topics.noteResponse
	l.onConnect = func() {
		b.topics.connections++
		b.o.OnConnect()
	}
	defer l.close()
	b.second = b.newSecondLink()
	defer b.second.close()
	defer b.lists.stop()
	// Clients wait for the first refresh, so try it more often.
	tick := time.NewTicker(min(fastRefresh, b.o.Refresh))
	defer tick.Stop()
	fastLeft, wasReady := 0, false
	for refresh := true; ; {
		if refresh {
			b.countTry(b.refresh(ctx, l)) // refresh logs its error; the next tick tries again
		}
		if b.isReady && !wasReady {
			wasReady = true
			tick.Reset(b.o.Refresh)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			refresh = true
			b.second.moveOn()                            // use each broker in turn
			b.answer(ctx, l, takeQuestions(b.questions)) // answer before the refresh, which can take long if the broker hangs
			if fastLeft--; fastLeft == 0 {
				tick.Reset(b.o.Refresh)
			}
		case <-b.changed:
			b.answer(ctx, l, takeQuestions(b.questions))
			refresh, fastLeft = true, fastRefreshes
			tick.Reset(min(fastRefresh, b.o.Refresh))
		case i := <-b.intervals:
			refresh = false
			b.o.Refresh, b.o.MaxAge = i.refresh, i.maxAge // only this goroutine reads them
			tick.Reset(b.o.Refresh)
		case list := <-b.lists.done:
			refresh = false
			b.endList(ctx, l, list)
		case q := <-b.questions:
			refresh = false
			b.answer(ctx, l, append(takeQuestions(b.questions), q))
		}
	}
}

// countTry counts an attempt to refresh the metadata. It closes b.tried once an attempt has succeeded, or once all seed brokers
// were tried. Trying all seeds can take several attempts, because one attempt asks only the first seed that accepts a connection.
func (b *Broker) countTry(err error) {
	select {
	case <-b.tried:
	default:
		if b.tries++; err == nil || errors.Is(err, errNoneReachable) || b.tries >= len(b.o.Seeds) {
			if b.o.HadNoAuthorizer && b.authorizers.askedOn == nil {
				b.authorizers.hasNone.Store(true)
			}
			close(b.tried)
		}
	}
}

// takeQuestions drains the channel without blocking, and returns the topic lookups that were waiting in it.
func takeQuestions(from <-chan *question) (waiting []*question) {
	for {
		select {
		case q := <-from:
			waiting = append(waiting, q)
		default:
			return waiting
		}
	}
}

// logName returns the broker's address for log messages.
func (b *Broker) logName() string {
	if at := b.current.Load(); at != nil {
		return *at
	}
	if b.gateway() {
		return strings.Join(b.o.Seeds, ",")
	}
	if b.o.Addr == "" {
		return "embedded"
	}
	return b.o.Addr
}
