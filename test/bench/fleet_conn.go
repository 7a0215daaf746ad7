//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

// The defaults of Java's consumer.
const (
	javaSession        = 45 * time.Second
	javaPollInterval   = 5 * time.Minute
	javaConnectTimeout = 10 * time.Second
	javaRequestTimeout = 30 * time.Second
	javaBackoff        = 100 * time.Millisecond
	javaMaxBackoff     = time.Second
)

var errDisconnected = errors.New("disconnected")

func disconnected(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", errDisconnected, err)
}

// fleetConn is a connection that ends with its fleet. Its zero value is closed.
type fleetConn struct {
	conn     *rawclient.Conn
	stopWait func() bool
}

func (c *fleetConn) isOpen() bool { return c.conn != nil }

func (c *fleetConn) open(ctx context.Context, address string) error {
	dialer := net.Dialer{Timeout: javaConnectTimeout, KeepAlive: -1}
	nc, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return disconnected(err)
	}
	c.conn, c.stopWait = rawclient.New(nc), context.AfterFunc(ctx, func() { _ = nc.Close() })
	return nil
}

func (c *fleetConn) close() {
	if c.isOpen() {
		c.stopWait()
		_ = c.conn.Close()
		c.conn = nil
	}
}

// greet also logs in. After a failed login, the server closes the connection.
func (c *fleetConn) greet() error {
	for _, req := range []kmsg.Request{
		&kmsg.ApiVersionsRequest{Version: 4, ClientSoftwareName: "apache-kafka-java", ClientSoftwareVersion: "4.1.0"},
		&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"},
		&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte("\x00" + user + "\x00" + user)},
	} {
		if err := c.do(req, nil); err != nil {
			return err
		}
	}
	return nil
}

// do sends a request, and closes the connection if there is no response. If resp is nil, the response is not decoded.
func (c *fleetConn) do(req kmsg.Request, resp kmsg.Response) error {
	timeout := javaRequestTimeout
	if req.Key() == kmsg.JoinGroup.Int16() {
		timeout = javaPollInterval
	}
	var frame []byte
	err := cmp.Or(c.conn.SetReadDeadline(time.Now().Add(timeout)), c.conn.Send(req))
	if err == nil {
		frame, err = rawclient.ReadResponse(c.conn.In)
	}
	if err != nil {
		c.close()
		return disconnected(err)
	}
	if resp == nil {
		return nil
	}
	return rawclient.Parse(frame, req.GetVersion(), resp)
}

// idle waits until a time. Like a consumer that polls, it notices at once if the connection ends.
func (c *fleetConn) idle(until time.Time) error {
	err := c.conn.SetReadDeadline(until)
	if err == nil {
		_, err = c.conn.In.Peek(1)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil
	}
	c.close()
	return cmp.Or(disconnected(err), errors.New("a response has no request"))
}

// findCoordinator makes one attempt to connect to the coordinator. Like Java's consumer, the member asks over a separate
// connection. It then closes that one, because it fetches no records.
func (m *fleetMember) findCoordinator() error {
	if !m.lookup.isOpen() {
		if err := m.openLookup(); err != nil {
			return err
		}
	}
	var resp kmsg.FindCoordinatorResponse
	if err := m.lookup.do(&kmsg.FindCoordinatorRequest{Version: 6, CoordinatorKeys: []string{m.group.name}}, &resp); err != nil {
		return err
	}
	found := resp.Coordinators[0]
	if err := kerr.ErrorForCode(found.ErrorCode); err != nil {
		return err
	}
	address := net.JoinHostPort(found.Host, fmt.Sprint(found.Port))
	if address != m.lastCoordinator { // otherwise the member will probably have to ask again
		m.lookup.close()
	}
	m.lastCoordinator = address
	if err := m.coordinator.open(m.fleet.ctx, address); err != nil {
		return err
	}
	m.lookup.close()
	return m.coordinator.greet()
}

// openLookup connects to a node other than the lost coordinator. Java's consumer refreshes its metadata after each disconnect.
func (m *fleetMember) openLookup() error {
	others := slices.DeleteFunc(slices.Clone(m.fleet.servers.addresses), func(address string) bool { return address == m.lastCoordinator })
	if err := m.lookup.open(m.fleet.ctx, others[rand.N(len(others))]); err != nil {
		return err
	}
	if err := m.lookup.greet(); err != nil {
		return err
	}
	return m.lookup.do(&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: new(topic)}}}, nil)
}

// backOff waits twice as long after each failure, with a jitter of 20 %.
func (m *fleetMember) backOff() {
	m.backoff = min(max(2*m.backoff, javaBackoff), javaMaxBackoff)
	time.Sleep(m.backoff*4/5 + rand.N(m.backoff*2/5))
}
