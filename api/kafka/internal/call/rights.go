package call

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
)

// Only handlers may call the functions in this file, because they may ask the broker. A ResponseFunc must not.

// DeniedOf returns the names of the items on which the client lacks a right. If all permissions are cached, it neither
// allocates nor reads the clock.
//
// If the broker does not decide, the names count as denied, and DeniedOf closes the connection. So the client retries,
// and never sees this denial.
func DeniedOf[T any](k *Call, r access.Right, items []T, name func(*T) string) map[string]bool {
	c := k.Conn
	if !c.Authorizes() {
		return nil
	}
	var names []string
	for i := range items {
		if name := name(&items[i]); !c.IsCached(k.Began, r, name) {
			names = append(names, name)
		}
	}
	if names == nil {
		return nil
	}
	return c.DeniedOrClose(r, names)
}

// Denied does the same as DeniedOf for a list of names.
func (k *Call) Denied(r access.Right, names ...string) map[string]bool {
	return DeniedOf(k, r, names, func(name *string) string { return *name })
}

// May reports whether the client has a right on one resource.
func (k *Call) May(r access.Right, name string) bool {
	c := k.Conn
	return !c.Authorizes() || c.IsCached(k.Began, r, name) || !k.Denied(r, name)[name]
}

// Authorize reports whether the client has a right. If not, it completes the call, and respond gets the denial as the
// coordinator's error.
func (k *Call) Authorize(r access.Right, name string, respond ResponseFunc) bool {
	if k.May(r, name) {
		return true
	}
	k.Respond = respond
	k.Complete(nil, r.Denial())
	return false
}

// OnlyAllowed removes the items on which the client lacks a right.
func OnlyAllowed[T any](k *Call, r access.Right, items []T, name func(*T) string) []T {
	denied := DeniedOf(k, r, items, name)
	if len(denied) == 0 {
		return items
	}
	return slices.DeleteFunc(items, func(item T) bool { return denied[name(&item)] })
}

// FilterResponse waits for the coordinator, and lets filter remove the data that the client may not see. A handler
// calls it last. The writer does not send the response until the handler has returned.
func FilterResponse[R kmsg.Response](k *Call, filter func(R)) {
	if !k.Conn.Authorizes() {
		return
	}
	if resp := k.Conn.AwaitResponse(); resp != nil {
		filter(resp.(R))
	}
}
