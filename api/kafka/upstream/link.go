package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/kcoord/kcoord/api/internal/exchange"
)

// maxThrottle limits the extra time that a link waits when the broker throttles it.
const maxThrottle = time.Minute

// maxResponse limits the size of a response. A Metadata response of 512 MB describes about ten million partitions.
const maxResponse = 512 << 20

// link is a connection for kcoord's own requests. It reconnects after a failure. It is not safe for concurrent use.
type link struct {
	dial            func(ctx context.Context) (net.Conn, error)
	timeout         time.Duration
	onVersions      func(*kmsg.ApiVersionsResponse) // called with each ApiVersions response
	onMetadata      func(sentAt time.Time)          // called with each Metadata response; may be nil
	await           func(context.Context) error     // must succeed before the link connects; may be nil
	onConnect       func()                          // called after the login on a new connection; may be nil
	check           func(Ask, Greeting) error       // must succeed after the login on a new connection; may be nil
	denials         *denials                        // may be nil
	fallback        *fallback                       // may be nil
	clientID        *string                         // nil: the default id. If it is cluster.ClientID, the link also sends this node's key (see package nodekey), so that sidecars forward the link's requests to their brokers
	cannotConnect   atomic.Bool                     // the latest attempt has failed; any goroutine may read this
	nc              net.Conn
	isNew           bool // the connection was used only for ApiVersions and the login so far
	correlationID   int32
	usedAt          time.Time     // when the latest response arrived
	throttle        time.Duration // for this long after usedAt, a quota keeps the broker from reading the next request
	versions        *kmsg.ApiVersionsResponse
	versionsAt      time.Time // when the versions were requested
	metadataVersion int16     // the highest version of Metadata that both sides support

	mechanism   sasl.Mechanism // nil: no login
	credentials *credentials   // used in the latest attempt to log in; nil unless mechanism is a Login
	dialed      string         // the host:port of nc, for the login
	saslVersion int16          // the version of SaslAuthenticate; -1 if the broker does not have it
	renewAt     time.Time      // when the session must be renewed; zero: never
	backoff     loginBackoff

	// Only used in gateway mode, in which the link can connect to any broker of the cluster.
	addr      string          // address of the current broker, or of the one to try first
	brokers   func() []string // returns the addresses of all brokers; nil if there is only one
	mayAnswer func(addr string) bool
}

// newLink returns a link that logs in with kcoord's account.
func (b *Broker) newLink(dial func(context.Context) (net.Conn, error)) *link {
	return &link{dial: dial, timeout: b.o.Timeout, onVersions: ignoreVersions, mechanism: b.o.Account.SASL, denials: &b.denials, fallback: &b.fallback}
}

// linkTo returns a link to a broker at the address that the broker advertises in Metadata.
func (b *Broker) linkTo(addr string) *link {
	return b.expecting(-1, b.newLink(func(ctx context.Context) (net.Conn, error) { return b.dialAdvertised(ctx, addr) }))
}

// link returns a link for requests that any broker can answer. In gateway mode, it stays with one broker until that one
// fails or moveOn is called.
func (b *Broker) link() *link {
	l := b.anyLink()
	l.await = b.awaitCluster
	return b.expecting(-1, l)
}

// anyLink is like Broker.link, but the returned link also connects to brokers whose cluster id is not known yet.
func (b *Broker) anyLink() *link {
	l := b.newLink(b.dialUpstream)
	if b.gateway() {
		l.brokers, l.mayAnswer = b.addresses, b.mayAnswer
		l.dial = func(ctx context.Context) (nc net.Conn, err error) {
			nc, l.addr, err = b.dialAny(ctx, l.addr, b.o.Account.TLS)
			return nc, err
		}
	}
	return l
}

// count returns the number of brokers that can be asked.
func (l *link) count() int {
	if l.brokers == nil {
		return 1
	}
	return len(l.brokers())
}

// moveOn disconnects, so that the next request goes to another broker of the cluster, if there is one. Call it if a
// broker has failed, or if its answer does not help. It skips the brokers that are known to be down, unless all are.
func (l *link) moveOn() {
	if l.nc == nil || l.brokers == nil {
		return
	}
	l.close()
	ring := startingWith(l.addr, l.brokers())
	ring = append(slices.Clone(ring[1:]), l.addr)
	l.addr = ring[max(0, slices.IndexFunc(ring, l.mayAnswer))]
}

func ignoreVersions(*kmsg.ApiVersionsResponse) {}

func (l *link) close() {
	if l.nc != nil {
		l.nc.Close()
		l.nc = nil
	}
}

// metadata requests topics by name and by id, or all topics if both are nil.
func (l *link) metadata(ctx context.Context, names []string, ids [][16]byte) (*kmsg.MetadataResponse, error) {
	if err := l.open(ctx); err != nil {
		return nil, err
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Version = l.metadataVersion
	req.AllowAutoTopicCreation = false
	if names != nil {
		req.Topics = make([]kmsg.MetadataRequestTopic, 0, len(names))
	}
	for i := range names {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = &names[i]
		req.Topics = append(req.Topics, t)
	}
	for _, id := range ids {
		t := kmsg.NewMetadataRequestTopic()
		t.TopicID = id
		req.Topics = append(req.Topics, t)
	}
	resp, sentAt := req.ResponseKind().(*kmsg.MetadataResponse), time.Now()
	if err := l.ask(ctx, req, resp); err != nil {
		return nil, err
	}
	if l.onMetadata != nil {
		l.onMetadata(sentAt)
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		l.moveOn()
		return nil, fmt.Errorf("upstream: Metadata: %w", err)
	}
	return resp, nil
}

// topics fetches the metadata of the topics with the given names and ids. Kafka ignores names in a request that contains ids, so
// names and ids need separate requests.
func (l *link) topics(ctx context.Context, names []string, ids [][16]byte) (*kmsg.MetadataResponse, error) {
	if len(names) == 0 {
		return l.metadata(ctx, nil, ids)
	}
	resp, err := l.metadata(ctx, names, nil)
	if err != nil || len(ids) == 0 {
		return resp, err
	}
	byID, err := l.metadata(ctx, nil, ids)
	if err != nil {
		return nil, err
	}
	resp.Topics = append(resp.Topics, byID.Topics...)
	return resp, nil
}

// open makes the link ready for a request. If necessary, it connects, renews the session, and requests the broker's
// versions again.
func (l *link) open(ctx context.Context) error {
	if l.nc != nil {
		// Brokers close idle connections, so try a new connection if renew fails. Do not retry after a timeout, because the
		// broker probably hangs.
		if err := l.renew(ctx); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
	}
	if time.Now().Before(l.backoff.until) && l.backoff.tried == l.newestCredentials() {
		return l.backoff.err
	}
	if l.await != nil {
		if err := l.await(ctx); err != nil {
			return connectError{err}
		}
	}
	err := l.connect(ctx)
	l.cannotConnect.Store(err != nil)
	return l.backOff(err)
}

// connectError is a failure to connect. Its cause may be the connectError of another link.
type connectError struct{ cause error }

func (e connectError) Error() string {
	const pkg, action = "upstream: ", "connect to the broker: "
	return pkg + action + strings.TrimPrefix(strings.TrimPrefix(e.cause.Error(), pkg), action)
}

func (e connectError) Unwrap() error { return e.cause }

// renew refreshes the session and the broker's API versions when they are due. It refreshes the session first, because a broker
// accepts nothing but a login once the session has expired.
func (l *link) renew(ctx context.Context) error {
	if !l.renewAt.IsZero() && time.Now().After(l.renewAt) {
		if err := l.logIn(ctx); err != nil {
			return err
		}
	}
	if time.Since(l.versionsAt) < versionsAge {
		return nil
	}
	return l.requestVersions(ctx, l.fallback.versions())
}

func (l *link) connect(ctx context.Context) error {
	if err := l.startWithAnyPassword(ctx); err != nil {
		return err
	}
	if err := l.checkIdentity(ctx); err != nil {
		return err
	}
	if l.onConnect != nil {
		l.onConnect()
	}
	return nil
}

// redial gives a closed link a new connection.
func (l *link) redial(ctx context.Context) error {
	nc, err := l.dial(withDialed(ctx, &l.dialed))
	if err != nil {
		return connectError{err}
	}
	l.nc, l.isNew, l.throttle = nc, true, 0
	return nil
}

// ask sends a request that needs a login, and reads its response. Call open first.
func (l *link) ask(ctx context.Context, req kmsg.Request, resp kmsg.Response) error {
	if err := l.exchange(ctx, req, resp); err != nil {
		if l.isNew && req.Key() == kmsg.Metadata.Int16() {
			return l.backOff(l.explainMissingLogin(ctx, err))
		}
		return err
	}
	l.isNew, l.backoff = false, loginBackoff{}
	if l.denials != nil {
		l.denials.observe(resp)
	}
	return nil
}

// exchange sends a request and reads its response. After any error it closes the connection, because a late response
// would look like the response to the next request.
func (l *link) exchange(ctx context.Context, req kmsg.Request, resp kmsg.Response) (err error) {
	nc := l.nc
	defer func() {
		if err != nil {
			l.moveOn()
			l.close()
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				err = fmt.Errorf("no answer in time: %w", err)
			}
			err = fmt.Errorf("upstream: %s request to %s: %w", kmsg.NameForKey(req.Key()), nc.RemoteAddr(), err)
		}
	}()
	stop := context.AfterFunc(ctx, func() { nc.Close() })
	defer stop()

	l.correlationID++
	o := exchange.Options{CorrelationID: l.correlationID, Timeout: l.timeoutOf(req), MaxResponse: maxResponse, ClientID: l.clientID}
	if l.isNew {
		o.ExplainHead = explainAlert
	}
	if err := exchange.Do(nc, req, resp, o); err != nil {
		return err
	}
	l.usedAt, l.throttle = time.Now(), 0
	if r, ok := resp.(kmsg.ThrottleResponse); ok {
		ms, _ := r.Throttle()
		l.throttle = min(time.Duration(ms)*time.Millisecond, maxThrottle)
	}
	return nil
}

// timeoutOf returns how long the response to a request may take. It adds the remaining throttle time, so that a broker that
// throttles the link does not seem to hang.
func (l *link) timeoutOf(req kmsg.Request) time.Duration {
	timeout := l.timeout
	if req.Key() == kmsg.WriteTxnMarkers.Int16() {
		timeout = markerTimeout
	} else if metadata, is := req.(*kmsg.MetadataRequest); is && metadata.Topics == nil {
		timeout = listTimeout
	}
	return timeout + max(0, l.throttle-time.Since(l.usedAt))
}

func hostPort(host string, port int32) string {
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}
