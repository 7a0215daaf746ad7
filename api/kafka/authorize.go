package kafka

import (
	"cmp"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/history"
)

// The functions in this file that may ask the broker require conn.reading, which the connection's reader holds.

// Authorizes reports whether kcoord checks this client's rights.
func (c *directConn) Authorizes() bool {
	l := c.port.listener
	return l.Authorize || l.AuthorizeIfNeeded && c.srv.o.Upstream.MayHaveAuthorizer()
}

func (c *directConn) ignoresACLs() bool {
	return !c.port.listener.Authorize && !c.port.listener.AuthorizeIfNeeded
}

// forgetRights empties the connection's cache of rights. If the connection is relayed, the quorum's leader empties its cache too.
func (c *directConn) forgetRights() {
	c.rights = access.Cache{}
	c.relaying.logins++
}

func (c *conn) freshness(now time.Time) access.Freshness {
	limits := c.srv.limits.Load()
	return access.Freshness{Now: now, AllowFor: limits.AllowFor, DenyFor: limits.DenyFor}
}

// Denied implements access.Authorizer.
func (c *conn) Denied(r access.Right, names []string) (map[string]bool, error) {
	return c.rights.Denied(c.kind.AskBroker(), c.freshness(time.Now()), r, names)
}

// authorizer returns nil if authorization is off.
func (c *directConn) authorizer() access.Authorizer {
	if !c.Authorizes() {
		return nil
	}
	return c
}

// Caller returns the client, as audit lines show it.
func (c *conn) Caller() (_ audit.Caller, err error) {
	if (c.kind.Authorizes() || c.session != nil) && c.principal == "" && c.brokerServes(kmsg.CreateDelegationToken) {
		c.principal, err = access.Principal(c.kind.AskBroker())
	}
	return audit.Caller{Address: c.remote, ClientID: c.clientID, Principal: c.principal}, err
}

// Sender implements call.Client. On an authenticated connection, the first call asks the broker for the principal. If the
// broker does not answer, the connection is closed.
func (c *conn) Sender() *group.Sender {
	if c.sender == nil && (c.session != nil || c.certificate != nil) {
		if _, err := c.Caller(); err != nil && !errors.Is(err, errDrained) {
			c.close(cmp.Or(c.endError(), err))
		}
	}
	if c.sender == nil || c.sender.ClientID != c.clientID || c.sender.Principal != c.principal {
		number := c.number
		if c.hasFetched {
			number |= history.HasFetched
		}
		c.sender = group.NewSender(history.Actor{Principal: c.principal, ClientID: c.clientID, Host: c.host}, number)
	}
	return c.sender
}

// NoteFetch implements call.Client.
func (c *conn) NoteFetch() {
	if !c.hasFetched && c.sender != nil {
		c.sender = group.NewSender(c.sender.Actor, c.number|history.HasFetched)
	}
	c.hasFetched = true
}

// Number implements call.Client.
func (c *conn) Number() uint64 { return c.number }

func (c *conn) brokerServes(key kmsg.Key) bool {
	return cluster.MaxVersion(c.brokerVersions(), key) >= 0
}

// IsCached implements call.Rights.
func (c *conn) IsCached(now time.Time, r access.Right, name string) bool {
	return c.rights.Allows(c.freshness(now), r, name)
}

// DeniedOrClose implements call.Rights.
func (c *conn) DeniedOrClose(r access.Right, names []string) map[string]bool {
	denied, err := c.Denied(r, names)
	if err != nil {
		c.close(cmp.Or(c.endError(), err))
	}
	return denied
}

var errCannotAsk = errors.New("the client's connection cannot ask the broker now")

// DeniedBetweenRequests implements call.Rights.
func (c *directConn) DeniedBetweenRequests(r access.Right, names []string) (denied map[string]bool, err error) {
	c.reading.Lock()
	defer c.reading.Unlock()
	err = errCannotAsk
	c.guard(func() {
		c.betweenRequests(func() {
			if denied, err = c.Denied(r, names); err != nil && c.endError() == nil {
				c.close(err)
			}
		})
	})
	return denied, err
}

// betweenRequests calls ask only if kcoord may send a request of its own to the broker now. The client must have an open
// connection to the broker, and its SASL session, if any, must be valid.
func (c *directConn) betweenRequests(ask func()) {
	switch {
	case c.broker == nil || c.endError() != nil:
	case c.session != nil:
		c.session.IfValid(ask)
	default:
		ask()
	}
}

// While the broker's own group coordinator starts, GroupOperations retries up to coordinatorPauses times. It waits
// coordinatorPause before each retry.
const (
	coordinatorPause  = 200 * time.Millisecond
	coordinatorPauses = 25
)

// GroupOperations implements call.Rights.
func (c *conn) GroupOperations(groups []string) map[string]access.Operations {
	pauses := 0
	found, err := access.GroupOperations(c.kind.AskBroker(), groups, func() bool {
		if pauses++; pauses > coordinatorPauses {
			c.port.lacksCoordinator.Store(true)
		}
		if c.port.lacksCoordinator.Load() || c.endError() != nil {
			return false
		}
		time.Sleep(coordinatorPause)
		return true
	})
	if err != nil {
		c.close(cmp.Or(c.endError(), err))
	}
	return found
}
