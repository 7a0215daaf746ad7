package kafka

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/internal/firstbatch"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// routeProduce finds out whether a Produce belongs to a transaction, and whether it has a response. The request's body begins
// with the transactional id (since version 3) and acks. With acks=0 there is no response.
func routeProduce(version int16, body []byte) (call.Route, bool) {
	pos, length := 0, -1 // the end of the transactional id, and its length; -1: null
	switch {
	case version >= 9: // compact: the length plus one, or 0 for null
		n, size := binary.Uvarint(body)
		if size <= 0 || n > maxRouteBytes {
			return 0, false
		}
		length = int(n) - 1
		pos = size + max(length, 0)
	case version >= 3:
		if len(body) < 2 {
			return 0, false
		}
		length = int(int16(binary.BigEndian.Uint16(body)))
		pos = 2 + max(length, 0)
	}
	if len(body) < pos+2 {
		return 0, false
	}
	silent := binary.BigEndian.Uint16(body[pos:]) == 0
	switch {
	case length >= 0 && silent:
		return call.ToBrokerInTxnSilent, true
	case length >= 0:
		return call.ToBrokerInTxn, true
	case silent:
		return call.ToBrokerSilent, true
	}
	return call.ToBroker, true
}

// isSilent reports whether a request of n bytes is a Produce without a response.
func (c *directConn) isSilent(h *wire.Header, n int) bool {
	a := c.srv.table[kmsg.Produce]
	if kmsg.Key(h.Key) != kmsg.Produce || a == nil || a.Route == nil {
		return false
	}
	to, err := c.route(a, h, n)
	return err == nil && (to == call.ToBrokerSilent || to == call.ToBrokerInTxnSilent)
}

// produceInTxn checks a transactional Produce request, and forwards the parts that the check allows.
func (c *directConn) produceInTxn(a *call.API, h *wire.Header, n int, silent bool) error {
	body, release, err := c.gatherValid(a, h, n)
	if err != nil {
		return err
	}
	if release != nil {
		defer release()
	}
	from := proxy.Client{
		Client: c.TxnClient(), Context: c.Context(), Closed: c.done, Broker: c.port.node, Earlier: c, Rights: c.authorizer(), Owners: c,
	}
	p, err := c.srv.produceChecker().Check(from, h.Version, body)
	if err != nil {
		return err
	}
	defer func() { p.End(silent) }() // reports that the Produce is no longer in flight, unless slot.forwards has taken over that task
	if !p.IsRefused() {
		if err := c.forward(a, h, n, silent, p); err != nil {
			return err
		}
		if silent && p.HasRefused() { // with acks=0, no response can report the refused partitions, so close the connection
			return errRefused
		}
		return nil
	}
	c.srv.m.request(a.Key, h.Version, n)
	if silent {
		return errRefused
	}
	k, err := c.begin(a, h, 0, false)
	if err != nil {
		return err
	}
	k.countRefused(p)
	k.CompleteWith(p.Refusal())
	c.handled(k)
	if err := c.await(k); err != nil {
		return err
	}
	c.in.Discard(n)
	return nil
}

// newOrderGuard returns the guard that keeps a producer's first batch from being overtaken. The guard asks the brokers with
// kcoord's account, because a producer may lack the right to read its topics.
func (s *Server) newOrderGuard() *firstbatch.Guard {
	return firstbatch.New(func(ctx context.Context, broker int32, producerID int64, partitions []entity.TopicPartition) firstbatch.Codes {
		brokers, err := s.followerWitnesses()
		if err != nil {
			return nil
		}
		return brokers.FindProducer(ctx, broker, producerID, partitions)
	})
}

// AwaitResponses implements proxy.Client.Earlier. It waits until the responses to earlier requests were written.
func (c *directConn) AwaitResponses() { c.flushed() }

// IsTxnAtBroker implements proxy.Client.Owners. It reports whether the broker owns a transactional id.
func (c *directConn) IsTxnAtBroker(id string) bool {
	return c.Owners([]call.Question{call.OfTxn(id)})[0].Owner == ownership.Broker
}

// countRefused counts the error codes of the partitions that kcoord has refused instead of forwarding them.
func (k *slot) countRefused(p *proxy.Produce) {
	for _, code := range p.RefusedCodes() {
		k.CountError(code)
	}
}

// forwards attaches the forwarded Produce request p to the call. When the broker's response arrives, or the connection to the
// broker breaks, the call tells the transaction's shard that p is no longer in flight.
func (k *slot) forwards(p *proxy.Produce) {
	k.c.mu.Lock()
	defer k.c.mu.Unlock()
	k.writeEnded = p.TakeEnded()
	if p.NeedsResponse() {
		k.produce = p
	}
}

// takeWriteEnded returns the callback that reports the end of the call's Produce request. Only the first caller gets it, so that
// it runs once. Later callers get a function that does nothing.
func (k *slot) takeWriteEnded() func(lost bool) {
	k.c.mu.Lock()
	defer k.c.mu.Unlock()
	ended := k.writeEnded
	k.writeEnded = nil
	if ended == nil {
		return func(bool) {}
	}
	return ended
}

// hasWrites reports whether a tracked Produce request is still in flight at the broker. A request is tracked if a transaction's
// shard or the port's reroute.Gate waits for its end.
func (c *conn) hasWrites() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.calls, func(k *slot) bool { return k.writeEnded != nil })
}

// loseWrites calls writeEnded for each Produce request that the broker has not answered. It is unknown whether the records of
// these requests were written, or still will be.
func (c *directConn) loseWrites() {
	c.mu.Lock()
	var lost []func(bool)
	for _, k := range c.calls {
		if k.writeEnded != nil {
			lost = append(lost, k.writeEnded)
			k.writeEnded = nil
		}
	}
	c.mu.Unlock()
	for _, ended := range lost {
		ended(true)
	}
}
