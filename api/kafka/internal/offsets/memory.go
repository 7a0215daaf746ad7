package offsets

import (
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/group"
)

// offsetCall is a call with the memory for an OffsetCommit or OffsetFetch.
type offsetCall struct {
	*call.Call
	commit commitMemory
	asked  group.CommitBy
	fetch  fetchMemory

	usesFetch bool
}

// withMemory returns the offsetCall that belongs to c. It is allocated on first use, and reused for c's later requests.
func withMemory(c *call.Call) *offsetCall {
	if c.Offsets == nil {
		c.Offsets = &offsetCall{Call: c}
	}
	return c.Offsets.(*offsetCall)
}

// Clear prepares the memory for the next request.
func (k *offsetCall) Clear() {
	k.commit.reset()
	if k.usesFetch { // skip fetch.reset after a commit, because its large frame would grow the stack of the goroutine that writes responses
		k.fetch.reset()
		k.usesFetch = false
	}
}
