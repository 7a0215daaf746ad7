// Package offsets handles the requests that commit, fetch and delete offsets.
package offsets

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
)

// APIs contains this package's entries in the dispatch table.
var APIs = []call.API{
	{Key: kmsg.OffsetCommit, Current: 2, Max: 10, Handle: offsetCommit, Pipelined: true, SurvivesTake: true},
	{Key: kmsg.OffsetFetch, Current: 1, Max: 10, Handle: offsetFetch, Pipelined: true, SurvivesTake: true}, // although Pipelined, the next request waits (see waitingFetch), unless a follower has relayed the fetch
	{Key: kmsg.TxnOffsetCommit, Max: 6, Handle: txnOffsetCommit},
	{Key: kmsg.OffsetDelete, Max: 0, Handle: call.Decoded(offsetDelete)},
}
