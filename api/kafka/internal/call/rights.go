package call

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
)

// The functions in this file may send requests to the broker. So only handlers may call them, and a ResponseFunc must not.

// DeniedOf returns the names of the items on which the client lacks a right. If all permissions are cached, it neither allocates
// nor reads the clock.
//
// If DeniedOf cannot get the broker's decision, the names count as denied, and DeniedOf closes the connection. So the client
// never sees this denial, and retries.
func DeniedOf[T any](k *Call, r access.Right, items []T, name func(*T) string) map[string]bool {
	return DeniedOfLists(k, r, 1, func(int) []T { return items }, name)
}

// DeniedOfLists is like DeniedOf for n lists, such as the topics of n groups. It asks the broker about all of them together.
func DeniedOfLists[T any](k *Call, r access.Right, n int, list func(int) []T, name func(*T) string) map[string]bool {
	c := k.Conn
	if !c.Authorizes() {
		return nil
	}
	var names []string
	for i := range n {
		items := list(i)
		for j := range items {
			if name := name(&items[j]); !c.IsCached(k.Began, r, name) {
				names = append(names, name)
			}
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

// Authorize reports whether the client has a right. If the client lacks it, Authorize completes the call. The denial is then
// passed to respond, as if it were an error from the coordinator.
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
	return WithoutDenied(items, DeniedOf(k, r, items, name), name)
}

// WithoutDenied removes the items whose names are denied.
func WithoutDenied[T any](items []T, denied map[string]bool, name func(*T) string) []T {
	if len(denied) == 0 {
		return items
	}
	return slices.DeleteFunc(items, func(item T) bool { return denied[name(&item)] })
}

// FilterResponse waits for the coordinator's response, and lets filter remove the data that the client may not see. A handler
// calls it last. The client cannot get the unfiltered response, because the connection sends it only after the handler has
// returned.
func FilterResponse[R kmsg.Response](k *Call, filter func(R)) {
	if !k.Conn.Authorizes() {
		return
	}
	if resp := k.Conn.AwaitResponse(); resp != nil {
		filter(resp.(R))
	}
}
