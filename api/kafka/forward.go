package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/panics"
)

// maxRouteBytes limits how much of a request API.Route can read. The longest possible transactional id fits.
const maxRouteBytes = 64 << 10

// dispatch handles a request of n bytes that may be for the broker.
func (c *directConn) dispatch(a *call.API, h *wire.Header, n int) error {
	if h.Version < a.Current {
		return c.translate(a, h, n)
	}
	if a.Key == kmsg.Metadata && c.hostLimits.filtersMetadata() {
		return c.own(filteredMetadata, h, n)
	}
	to := call.ToBroker
	if a.Route != nil {
		var err error
		if to, err = c.route(a, h, n); err != nil {
			return err
		}
	}
	switch to {
	case call.ToHandler:
		return c.own(a, h, n)
	case call.ToBrokerInTxn, call.ToBrokerInTxnSilent:
		return c.produceInTxn(a, h, n, to == call.ToBrokerInTxnSilent)
	}
	return c.forward(a, h, n, to == call.ToBrokerSilent, nil)
}

// route calls API.Route with the start of a request. It reads more of the request until API.Route can decide.
func (c *directConn) route(a *call.API, h *wire.Header, n int) (call.Route, error) {
	need := min(n, h.Size+256)
	if a.RouteByAll {
		need = n
	}
	for ; ; need = min(n, 2*need) {
		b, err := c.in.Peek(need)
		if err != nil {
			return 0, err
		}
		header := *h
		if header.Parse(b) > len(b) {
			return 0, wire.ErrMalformed
		}
		complete := true
		if h.Version >= a.Flexible {
			if complete, err = header.ParseTags(b); err != nil {
				return 0, err
			}
		}
		if complete {
			if to, ok := a.Route(h.Version, b[header.Size:]); ok {
				return to, nil
			}
		}
		if need == n || need > maxRouteBytes+h.Size {
			return 0, wire.ErrMalformed
		}
	}
}

// forward sends a request of n bytes to the broker. If silent is set, the request has no response. p is nil unless the request is
// a transactional Produce.
func (c *directConn) forward(a *call.API, h *wire.Header, n int, silent bool, p *proxy.Produce) error {
	c.srv.m.request(a.Key, h.Version, n)
	if err := c.ConnectToBroker(); err != nil {
		return err
	}
	alteredGroups, err := c.alteredGroups(a, *h, n)
	if err != nil {
		return err
	}
	var k *slot // nil: the request has no response
	if !silent {
		if k, err = c.begin(a, h, 0, true); err != nil {
			return err
		}
		if p != nil {
			k.forwards(p)
		} else if a.Key == kmsg.Produce && c.port.gate != nil {
			k.staysInGate(c.port.gate)
		}
		if alteredGroups != nil {
			c.mu.Lock()
			k.alteredGroups = alteredGroups
			c.mu.Unlock()
		}
	}
	if p == nil || p.IsUnchanged() {
		err = c.broker.Forward(&c.in, n)
	} else if err = c.broker.Send(p.Frame(h)); err == nil {
		c.in.Discard(n)
	}
	if err != nil {
		c.withdraw(k) // the broker does not answer an incomplete request
	}
	return err
}

// BrokerVersions implements call.Broker. It first connects to the broker, because a client at a gateway's own port may be
// forwarded to any broker, and their versions can differ.
func (c *directConn) BrokerVersions(key kmsg.Key) (first, last int16, err error) {
	if err := c.ConnectToBroker(); err != nil {
		return 0, 0, err
	}
	versions := c.greeting.Versions
	if versions == nil {
		versions = c.brokerVersions()
	}
	if versions == nil {
		return 0, 0, proxy.ErrBroker
	}
	if first, last := cluster.Versions(versions, key); last >= 0 {
		return first, last, nil
	}
	return 0, 0, kerr.UnsupportedVersion
}

// Forward implements call.Broker. As for other forwarded requests, only the timeout for idle connections limits the wait for the
// response. If the broker may park the request, a shutdown also ends the wait.
func (c *directConn) Forward(req kmsg.Request) (kmsg.Response, error) {
	if err := c.ConnectToBroker(); err != nil {
		return nil, err
	}
	c.FillWindow()
	k := c.handling
	if !c.beginPassing() {
		return nil, errDrained
	}
	c.srv.m.passedThrough(k.API.Key)
	h := wire.Header{ClientID: []byte(c.clientID), CorrelationID: rand.Int32()}
	resp, err := c.broker.Exchange(&h).Ask(req, func(int) error { return nil })
	c.mu.Lock()
	c.passing = false
	c.mu.Unlock()
	if err != nil && c.endError() == nil {
		c.close(err)
	}
	return resp, err
}

// beginPassing records that the running handler is about to forward its request and wait for the broker. During a shutdown, it
// returns false for requests that the broker may hold for a long time, such as JoinGroup. The shutdown would otherwise have to
// wait for them.
func (c *directConn) beginPassing() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.passing = !c.draining || !c.handling.API.Parks
	return c.passing
}

// askTimeout limits a request that kcoord sends for a client. It is the default request.timeout.ms of Kafka's clients.
const askTimeout = 30 * time.Second

// ownRequests sends requests that kcoord has built over a client's connection to the broker.
type ownRequests struct {
	c        *directConn
	clientID string
}

// AskBroker returns the client's own connection to the broker. Only the reader may use it.
func (c *directConn) AskBroker() access.Broker {
	return ownRequests{c, c.clientID}
}

// Ask implements access.Broker. It first waits until the broker has answered all forwarded requests.
func (o ownRequests) Ask(req kmsg.Request) (kmsg.Response, error) {
	c := o.c
	if err := c.ConnectToBroker(); err != nil {
		return nil, err
	}
	if err := c.awaitForwarded(); err != nil {
		return nil, err
	}
	limit := time.AfterFunc(askTimeout, func() { c.close(errBrokerSlow) })
	defer limit.Stop()
	// Use a random correlation id, which the client cannot guess. kcoord checks the client's rights with these requests. If the
	// client could send a request with the same id, kcoord could take the response to that request for the result of the check.
	h := wire.Header{ClientID: []byte(o.clientID), CorrelationID: rand.Int32()}
	resp, err := c.broker.Exchange(&h).Ask(req, func(int) error { return nil })
	if offsets, ok := resp.(*kmsg.ListOffsetsResponse); ok && err == nil {
		c.hostLimits.FilterProbe(offsets)
	}
	return resp, err
}

func (c *directConn) awaitForwarded() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.forwarded > 0 && c.closeErr == nil && c.brokerErr == nil {
		if c.draining {
			return errDrained
		}
		c.changed.Wait()
	}
	return cmp.Or(c.closeErr, c.brokerErr)
}

// Arrived implements proxy.Responses.
func (c *directConn) Arrived(size, correlationID int32) bool {
	k := c.markAnswered(size, correlationID)
	if k == nil {
		return false
	}
	k.takeWriteEnded()(false) // report that the broker has answered a Produce before the client gets the response and can end its transaction
	if k.API.Topics {
		c.readChangedTopics(k)
	}
	if k.alteredGroups != nil {
		c.srv.groupSettingsChanged(k.alteredGroups)
	}
	if c.markArrived(k) {
		defer panics.Exit() // exit the process if runWriter panics, because the connection could then never end
		c.runWriter()
	}
	return true
}

// markArrived marks the broker's response to k as ready. It reports whether the caller, the goroutine that reads from the broker,
// must run the writer itself. That goroutine has to wait until the response is written anyway, and writing a short response costs
// less than waking another goroutine.
func (c *directConn) markArrived(k *slot) (writeNow bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forwarded--
	if writeNow = c.closeErr == nil && !c.writing && c.calls[0] == k; writeNow {
		c.writing = true
	}
	c.markReady(k)
	return writeNow
}

// markAnswered finds the first forwarded call without a response, and marks it as answered. If that call has another
// correlation id, markAnswered returns nil.
func (c *directConn) markAnswered(size, correlationID int32) *slot {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range c.calls {
		if k.forwarded && !k.ready {
			if size < 4 || k.Correlation != correlationID {
				return nil
			}
			k.size, k.answered = size, true
			return k
		}
	}
	return nil
}

// BrokerLost implements proxy.Responses. It ends the client's connection, as if the client had connected to the broker directly.
// Earlier requests that kcoord handles still get their responses, unless they are parked, like a waiting JoinGroup. In one case
// the client stays connected: see outlivesBroker.
func (c *directConn) BrokerLost(err error) {
	if !errors.Is(err, wire.ErrMismatch) {
		// The broker may have stopped, so check it now. Skip the check if the client had not logged in, because the broker also
		// closes a connection after a failed login. Also skip it if kcoord has closed the connection itself.
		if !c.isStranger() && !errors.Is(err, net.ErrClosed) {
			c.suspectBroker()
		}
		err = c.brokerLostError(err)
	}
	mayOutlive := c.outlivesBroker() && !errors.Is(err, wire.ErrMismatch)
	c.mu.Lock()
	c.broker.Close()
	if mayOutlive && !c.awaitsBroker() {
		c.mu.Unlock()
		return
	}
	c.brokerErr = err
	_ = c.nc.SetReadDeadline(time.Unix(1, 0)) // fails only if the connection is closed
	c.changed.Broadcast()
	c.mu.Unlock()
	c.loseWrites() // report the unanswered Produce requests now, because conn.finish first waits for the client to read its responses
}

// outlivesBroker reports whether the client's connection stays open when its idle connection to the broker ends. That is possible
// only at a gateway's own port, where the next request can go to another broker. But kcoord cannot repeat the client's SASL login
// at the new broker, and needs that login to check the client's rights. So a SASL client stays connected only if kcoord does not
// check its rights.
func (c *directConn) outlivesBroker() bool {
	return c.isAtOwnPort() && (c.session == nil || c.session.IsAuthenticated() && !c.Authorizes())
}

// brokerLostError returns errBrokerIdle if the broker has closed an idle connection. Brokers do this after
// connections.max.idle.ms, and when they stop.
func (c *directConn) brokerLostError(err error) error {
	if errors.Is(err, io.EOF) && c.isBrokerIdle() {
		return errBrokerIdle
	}
	return fmt.Errorf("%w: %w", proxy.ErrBroker, err)
}

// isBrokerIdle reports whether no request of the client waits for the broker.
func (c *directConn) isBrokerIdle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.awaitsBroker()
}

// awaitsBroker is the opposite of isBrokerIdle. REQUIRES mu.
func (c *directConn) awaitsBroker() bool {
	return c.forwarded > 0 || c.isTranslating() || c.broker.IsAsking()
}

// relay sends the client the broker's response for call k. The buffer out contains earlier responses that are not sent
// yet. If the connection is closed, relay returns false.
func (c *directConn) relay(k *slot, out *[]byte) bool {
	before := len(*out)
	r := proxy.Response{Key: k.API.Key.Int16(), Version: k.Version, CorrelationID: k.Correlation, Size: int(k.size), Produce: k.produce}
	if k.API.Key == kmsg.Metadata || k.API.Key == kmsg.DescribeCluster {
		r.ExtraBrokers = c.extraBrokers()
	}
	if err := c.broker.Relay(r, c.nc, out); err != nil {
		*out = (*out)[:min(before, len(*out))] // keep the earlier responses, which are complete
		c.flush(out)
		if _, ok := errors.AsType[*wire.WriteError](err); ok {
			err = errors.Join(errClientGone, err)
		}
		c.close(err)
		return false
	}
	c.srv.m.response(k.API.Key, int(k.size)+4)
	if k.produce != nil {
		k.countRefused(k.produce)
	}
	return true
}
