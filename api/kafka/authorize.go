package kafka

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/api/kafka/access"
)

// Only the connection's reader may call the functions in this file, because they may ask the broker.

// authorizes reports whether kcoord checks this client's rights.
func (c *conn) authorizes() bool { return c.port.listener.Authorize }

// forgetRights empties the connection's cache of rights.
func (c *conn) forgetRights() { c.rights = access.Cache{} }

func (c *conn) freshness(now time.Time) access.Freshness {
	limits := c.srv.limits.Load()
	return access.Freshness{Now: now, AllowFor: limits.AllowFor, DenyFor: limits.DenyFor}
}

// Denied implements access.Authorizer.
func (c *conn) Denied(r access.Right, names []string) (map[string]bool, error) {
	return c.rights.Denied(c.askBroker(), c.freshness(time.Now()), r, names)
}

// authorizer returns nil if authorization is off.
func (c *conn) authorizer() access.Authorizer {
	if !c.authorizes() {
		return nil
	}
	return c
}

// deniedOf returns the names of the items on which the client lacks a right. If all permissions are cached, it neither
// allocates nor reads the clock.
//
// If the broker does not decide, the names count as denied, and deniedOf closes the connection. So the client retries,
// and never sees this denial.
func deniedOf[T any](k *call, r access.Right, items []T, name func(*T) string) map[string]bool {
	c := k.c
	if !c.authorizes() {
		return nil
	}
	fresh := c.freshness(k.began)
	var names []string
	for i := range items {
		if name := name(&items[i]); !c.rights.Allows(fresh, r, name) {
			names = append(names, name)
		}
	}
	if names == nil {
		return nil
	}
	denied, err := c.Denied(r, names)
	if err != nil {
		c.close(cmp.Or(c.endError(), err))
	}
	return denied
}

// denied does the same as deniedOf for a list of names.
func (k *call) denied(r access.Right, names ...string) map[string]bool {
	return deniedOf(k, r, names, func(name *string) string { return *name })
}

// may reports whether the client has a right on one resource.
func (k *call) may(r access.Right, name string) bool {
	c := k.c
	return !c.authorizes() || c.rights.Allows(c.freshness(k.began), r, name) || !k.denied(r, name)[name]
}

// authorize reports whether the client has a right. If not, it completes the call, and respond gets the denial as the
// coordinator's error.
func (k *call) authorize(r access.Right, name string, respond responseFunc) bool {
	if k.may(r, name) {
		return true
	}
	k.respond = respond
	k.complete(nil, r.Denial())
	return false
}

// onlyAllowed removes the items on which the client lacks a right.
func onlyAllowed[T any](k *call, r access.Right, items []T, name func(*T) string) []T {
	denied := deniedOf(k, r, items, name)
	if len(denied) == 0 {
		return items
	}
	return slices.DeleteFunc(items, func(item T) bool { return denied[name(&item)] })
}

// splitDenied separates the names on which the client has a right from the others. Both keep their order.
func (k *call) splitDenied(r access.Right, names []string) (allowed, denied []string) {
	isDenied := k.denied(r, names...)
	for _, name := range names {
		if isDenied[name] {
			denied = append(denied, name)
		} else {
			allowed = append(allowed, name)
		}
	}
	return allowed, denied
}

// filterResponse waits for the coordinator, and lets filter remove the data that the client may not see. A handler
// calls it last. The writer does not send the response until the handler has returned.
func filterResponse[R kmsg.Response](k *call, filter func(R)) {
	if !k.c.authorizes() || k.c.await(k) != nil {
		return
	}
	k.resp, k.respond = k.response(), nil
	filter(k.resp.(R))
}

// caller returns the client, as audit lines show it.
func (c *conn) caller() (_ audit.Caller, err error) {
	if c.authorizes() && c.principal == "" && c.brokerServes(kmsg.CreateDelegationToken) {
		c.principal, err = access.Principal(c.askBroker())
	}
	return audit.Caller{Address: c.remote, ClientID: c.clientID, Principal: c.principal}, err
}

func (c *conn) brokerServes(key kmsg.Key) bool {
	versions := c.brokerVersions()
	return versions != nil && slices.ContainsFunc(versions.ApiKeys, func(v kmsg.ApiVersionsResponseApiKey) bool { return v.ApiKey == key.Int16() })
}
