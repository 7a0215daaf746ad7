// Package txns handles the requests about transactions.
package txns

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
)

// APIs contains this package's lines of the dispatch table.
var APIs = []call.API{
	{Key: kmsg.InitProducerID, Max: 5, Route: routeInitProducerID, RouteByAll: true, Handle: call.Decoded(initProducerID), Pipelined: true},
	{Key: kmsg.AddPartitionsToTxn, Max: 5, Handle: call.Decoded(addPartitionsToTxn)},
	{Key: kmsg.AddOffsetsToTxn, Max: 4, Handle: call.Decoded(addOffsetsToTxn)},
	{Key: kmsg.EndTxn, Max: 5, Handle: call.Decoded(endTxn)},
	{Key: kmsg.WriteTxnMarkers, Min: 1, Max: 2, Route: routeWriteTxnMarkers, RouteByAll: true, Handle: call.Decoded(writeTxnMarkers)},
	{Key: kmsg.DescribeTransactions, Max: 0, Handle: call.Decoded(describeTransactions)},
	{Key: kmsg.ListTransactions, Max: 2, Handle: call.Decoded(listTransactions)},
}
