package call

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/panics"
)

// ResponseFunc builds a response from the coordinator's reply. The connection's writer calls it.
type ResponseFunc func(k *Call, resp group.Response, err error) kmsg.Response

// Ask sends a request to the shard of its group.
func (k *Call) Ask(req group.Request, respond ResponseFunc) {
	k.Respond = respond
	k.Conn.Groups().Group(req, k.Complete)
}

// AskTxn sends a request to the shard of its transactional id.
func (k *Call) AskTxn(req txn.Request, respond ResponseFunc) {
	k.Respond = respond
	k.Conn.Transactions().Txn(req, func(resp txn.Response, err error) { k.Guard(func() { k.CompleteTxn(resp, err) }) })
}

// CompleteTxn completes a call with the reply of a transactional id's shard. If the shard reports the request as stale, the
// request gets no response, because its producer has given up this connection.
func (k *Call) CompleteTxn(resp txn.Response, err error) {
	if s, is := resp.(txn.Stale); is && err == nil {
		k.Conn.RefuseStale(k, s)
		return
	}
	k.Complete(resp, err)
}

// Guard runs the work of a reply callback, and closes the connection if it panics. Otherwise the panic would reach the
// shard that delivers the reply, and end the process.
func (k *Call) Guard(work func()) {
	conn := k.Conn // read it now, because another request may reuse the call once work has completed it
	if err := panics.Catch(work); err != nil {
		conn.Abort(err)
	}
}

// Part is one of several replies that make up a response.
type Part struct {
	Resp group.Response
	Err  error
}

// ExpectParts prepares a call whose response is built from n replies. If n is 0, it completes the call at once. The function
// respond reads part i with PartOr(i, err), where err is respond's own argument.
func (k *Call) ExpectParts(n int, respond ResponseFunc) {
	k.Respond = respond
	k.parts = make([]Part, n)
	k.missing.Store(int64(n))
	if n == 0 {
		k.Complete(nil, nil)
	}
}

// CompletePart stores the reply for part i. If that was the last missing part, it completes the call.
func (k *Call) CompletePart(i int, resp group.Response, err error) {
	k.parts[i] = Part{Resp: resp, Err: err}
	if k.missing.Add(-1) == 0 {
		k.Complete(nil, nil)
	}
}

// PartOr returns part i. If the whole call has failed, the returned part contains the error of the call. This happens
// if the call was abandoned before all parts had arrived.
func (k *Call) PartOr(i int, err error) Part {
	if err != nil {
		return Part{Err: err}
	}
	return k.parts[i]
}

// HasParts reports whether the handler has called ExpectParts.
func (k *Call) HasParts() bool { return k.parts != nil }
