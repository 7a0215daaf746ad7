package kafka

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/internal/liveness"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/panics"
)

// keepAliveDelay is the shortest time between a request that kcoord handles itself and the ping that shows the broker that the
// connection is in use.
const keepAliveDelay = time.Second

// unknownSoftware is what brokers record for a client that does not name its software.
var unknownSoftware = upstream.Software{Name: "unknown", Version: "unknown"}

// ConnectToBroker opens a broker connection for this client, unless one is already open. It also replaces a broker connection
// that has ended while the client stayed connected.
func (c *directConn) ConnectToBroker() error {
	lost := c.broker
	if lost != nil && !c.mayReplaceBroker() {
		return nil
	}
	if lost == nil && !c.isSpare && !c.srv.sockets.take() && !c.moveToSpare() {
		return errSockets
	}
	defer func() {
		if c.broker == nil && !c.isSpare {
			c.srv.sockets.give()
		}
	}()
	nc, greeting, err := c.openBroker()
	if err != nil {
		c.suspectBroker()
		return fmt.Errorf("%w: %w", proxy.ErrBroker, err)
	}
	b := proxy.NewBrokerConn(nc, c.port.listener.Gateway, c.receiveBuffers(), &c.activity, c.done)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closeErr != nil {
		b.Close()
		return c.closeErr
	}
	if lost == nil {
		c.keptAliveAt = time.Now()
	} else {
		lost.Wait()
	}
	c.broker, c.greeting = b, greeting
	c.responsesEnded = make(chan error, 1)
	go c.readResponses(b, c.responsesEnded)
	if c.socket != nil {
		liveness.UserOf(nc).SetClient(c.socket, c.isBrokerIdle)
	}
	return nil
}

// mayReplaceBroker reports whether the connection to the broker has ended, and may be replaced. After a SASL login it may not,
// because a new connection would lack the client's identity.
func (c *directConn) mayReplaceBroker() bool {
	return len(c.responsesEnded) > 0 && c.session == nil && c.endError() == nil
}

// readResponses is the goroutine that reads the broker's responses.
func (c *directConn) readResponses(b *proxy.BrokerConn, ended chan<- error) {
	err := panics.Catch(func() { b.ReadResponses(c) })
	if err != nil {
		c.close(err)
	}
	ended <- err
}

// openBroker connects to the broker, tells it the client's software, and checks its identity. With SASL, the broker
// reveals its identity only after the login.
func (c *directConn) openBroker() (nc net.Conn, g upstream.Greeting, err error) {
	up := c.srv.o.Upstream
	if c.software.Name != upstream.SoftwareName && !c.mayBeBroker() { // transaction markers and replication must not wait behind clients
		leave, err := c.port.dials.enter(c.srv.stop, c.done)
		if err != nil {
			return nil, g, err
		}
		defer leave()
	}
	began := time.Now()
	if nc, err = c.dialBroker(); err != nil || !up.HasAddress() {
		return nc, g, err
	}
	isUsable := false
	defer func() {
		if !isUsable {
			nc.Close()
		}
	}()
	ask := upstream.AskOn(c.Context(), nc, c.clientID)
	if g, err = upstream.Greet(ask, c.software); err == nil {
		c.port.dials.noteAnswer(time.Since(began))
		g.Versions = c.port.shareVersions(g.Versions)
	}
	if c.needsCheck = c.session != nil; err == nil && !c.needsCheck {
		err = up.CheckIdentity(ask, g, c.port.node)
	}
	isUsable = err == nil
	return nc, g, err
}

// shareVersions reduces a broker's ApiVersions response to its list of API versions. All connections of the port share the result
// while that list stays the same. A copy for each connection would take as much memory as the connection itself.
func (p *port) shareVersions(resp *kmsg.ApiVersionsResponse) *kmsg.ApiVersionsResponse {
	isSame := func(a, b kmsg.ApiVersionsResponseApiKey) bool {
		return a.ApiKey == b.ApiKey && a.MinVersion == b.MinVersion && a.MaxVersion == b.MaxVersion
	}
	shared := p.versions.Load()
	if shared == nil || !slices.EqualFunc(shared.ApiKeys, resp.ApiKeys, isSame) {
		shared = &kmsg.ApiVersionsResponse{ApiKeys: resp.ApiKeys}
		p.versions.Store(shared)
	}
	return shared
}

// dialBroker connects to the broker of the port that the client has connected to.
func (c *directConn) dialBroker() (net.Conn, error) {
	if err := c.brokerDown(); errors.Is(err, upstream.ErrOtherBroker) { // another broker must not get the client's credentials
		return nil, err
	}
	return c.srv.dialFor(c.Context(), c.port, c.brokerToDial(), c.certificate)
}

func (s *Server) dialFor(ctx context.Context, p *port, node int32, client *x509.Certificate) (net.Conn, error) {
	if dial := p.listener.Dial; dial != nil {
		return dial(ctx, node, client)
	}
	return s.o.Upstream.DialClient(ctx, node, nil)
}

// checkBrokerAfterLogin checks the broker's identity before the first request of an authenticated client. It runs even if kcoord
// handles that request itself: if the broker belonged to the wrong cluster, the client's login there would not prove who the
// client is.
func (c *directConn) checkBrokerAfterLogin() error {
	ask := func(req kmsg.Request) (kmsg.Response, error) {
		if id := c.loginCluster.Load(); id != nil && req.Key() == kmsg.Metadata.Int16() {
			return &kmsg.MetadataResponse{ClusterID: id}, nil
		}
		return c.AskBroker().Ask(req)
	}
	if err := c.srv.o.Upstream.CheckIdentity(ask, c.greeting, c.port.node); err != nil {
		c.suspectBroker()
		return fmt.Errorf("%w: %w", proxy.ErrBroker, err)
	}
	c.needsCheck = false
	return nil
}

// suspectBroker makes a gateway check at once whether the broker of the client's port is still up.
func (c *directConn) suspectBroker() {
	if n := c.srv.o.Upstream.Node(c.port.node); n != nil {
		n.Lost()
	}
}

// brokerDown returns why the broker of the client's port is considered down, or nil. It always returns nil at the ports through
// which clients reach the coordinator: a gateway's own port, and the port of a sidecar that is not a follower in a quorum.
func (c *directConn) brokerDown() error {
	up := c.srv.o.Upstream
	if n := up.Node(c.port.node); n != nil {
		return n.Down(c.Context())
	}
	if c.port.listener.Gateway == nil && c.IsFollower() {
		return up.Down()
	}
	return nil
}

// checkBrokerIsUp returns an error if the client's port stands for a dead broker. Clients consider a broker ready once it has
// answered ApiVersions. If kcoord answered for a dead broker, producers would use up their retries instead of waiting for a new
// partition leader.
//
// The broker counts as dead only if the client's own connection to it fails, because kcoord's account may fail where clients do
// not.
func (c *directConn) checkBrokerIsUp() error {
	up := c.srv.o.Upstream
	if c.brokerDown() == nil && (c.port.node < 0 || slices.Contains(up.Live(), c.port.node)) {
		return nil
	}
	err := c.ConnectToBroker()
	if err != nil {
		c.reset()
	}
	return err
}

// maxProducePause limits the wait in pauseProducer. Ten such pauses, one for each retry, add up to 2 minutes. That is the default
// delivery.timeout.ms of Java's producer.
const maxProducePause = 12 * time.Second

// pauseProducer waits for the broker to return before kcoord closes a connection whose Produce could not be forwarded. Without
// the pause, producers would use up their retries while the broker restarts.
//
// Only a sidecar without a quorum pauses. Its port normally stays open, because clients still need it as their coordinator.
// Gateways and quorums need no pause: their port for a dead broker refuses connections, which slows producers down.
func (c *directConn) pauseProducer() {
	up := c.srv.o.Upstream
	if c.broker != nil || c.port.listener.Gateway != nil || c.srv.o.Quorum != nil || !up.HasAddress() {
		return
	}
	const step = 2 * time.Second // longer than the default interval of kcoord's metadata refresh, which notices that the broker is down
	for range maxProducePause / step {
		select {
		case <-c.srv.stop:
			return
		case <-time.After(step):
		}
		if up.Down() == nil {
			return
		}
	}
}

// tellSoftware stores the client's software name and version, so that kcoord can pass them on when it connects to the broker. If
// that connection is already open, it passes them on now.
func (c *directConn) tellSoftware(req *kmsg.ApiVersionsRequest) error {
	software := upstream.Software{Name: req.ClientSoftwareName, Version: req.ClientSoftwareVersion}
	if software.Name == "" || software == c.software || len(software.Name)+len(software.Version) > maxSoftwareBytes {
		return nil
	}
	c.software = software
	if c.greeting.Versions == nil || c.isStranger() {
		return nil
	}
	c.mu.Lock()
	c.greeting.Software = software
	c.mu.Unlock()
	_, err := c.AskBroker().Ask(c.greeting.Request())
	return err
}

// maxSoftwareBytes limits the name and version that a connection keeps, because unauthenticated clients send them.
const maxSoftwareBytes = 1024

// scheduleKeepAlive is called after each request that kcoord has handled itself. The broker does not see such requests,
// and would close its half of a busy connection as idle.
func (c *directConn) scheduleKeepAlive() {
	if c.greeting.Versions != nil {
		c.keepAliveLater(c.clientID)
	}
}

// keepAliveLater schedules the next ping to the broker, unless one is already scheduled. The time between two pings is a third of
// the broker's idle timeout, and at least keepAliveDelay.
func (c *directConn) keepAliveLater(clientID string) {
	if c.keepAliveIsDue.CompareAndSwap(false, true) {
		delay := max(c.srv.limits.Load().BrokerMaxIdle/3-time.Since(c.keptAliveAt), keepAliveDelay)
		c.keepAliveTimer.Store(time.AfterFunc(delay, func() { c.guard(func() { c.keepAlive(clientID) }) }))
	}
}

// keepAlive pings the broker, so that the broker does not close the connection as idle. It schedules another ping if the client
// is still waiting for a response from kcoord, for example to a JoinGroup.
func (c *directConn) keepAlive(clientID string) {
	c.pingBroker(clientID)
	c.keptAliveAt = time.Now()
	c.keepAliveIsDue.Store(false)
	if c.endError() == nil && c.isWaiting() {
		c.keepAliveLater(clientID)
	}
}

// pingBroker sends a request whose response the client does not see.
//
// It sends nothing while a forwarded request is in flight, because the broker might read the ping only after the SASL session has
// expired.
func (c *directConn) pingBroker(clientID string) {
	c.mu.Lock()
	broker, greeting, isQuiet := c.broker, c.greeting, c.forwarded == 0 && !c.isTranslating() && !c.passing
	c.mu.Unlock()
	send := func() { broker.KeepAlive(greeting.Request(), clientID) }
	if isQuiet && c.session != nil {
		c.session.IfValid(send)
	} else if isQuiet {
		send()
	}
}
