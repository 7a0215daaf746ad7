package kafka

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/internal/legacy"
	"github.com/kcoord/kcoord/api/kafka/wire"
)

// translate handles a request of n bytes that is meant for the broker, but has a version that Kafka 4 removed. No other request
// is in flight on the connection meanwhile.
func (c *directConn) translate(a *call.API, h *wire.Header, n int) error {
	body, release, err := c.gatherValid(a, h, n)
	if err != nil {
		return err
	}
	if release != nil {
		defer release()
	}
	req := a.Key.Request()
	req.SetVersion(h.Version)
	if err := wire.DecodeRequest(req, body); err != nil {
		return err
	}
	c.srv.m.request(a.Key, h.Version, n)
	if err := c.ConnectToBroker(); err != nil {
		return err
	}
	c.flushed()
	k, err := c.begin(a, h, windowBytes, false)
	if err != nil {
		return err
	}
	defer c.withdraw(k) // does nothing if the call has a response
	if err := c.endError(); err != nil && a.Polls {
		return err // do not start a request that waits for records: conn.drain ends such waits, but it may have run already
	}
	defer c.in.Discard(n)
	old := legacy.Request{
		Request: req, Current: a.Current, Broker: c.broker.Exchange(h), Rights: c.authorizer(), Refused: k.logRefused,
		Cache: &c.oldBatches, Abort: func() { c.close(errSlowReader) },
	}
	if g := c.greeting; g.Versions != nil && g.MaxVersion(kmsg.Fetch) < legacy.ProbeVersion {
		old.Cache = nil
	}
	return c.srv.translator.Translate(c.Context(), old, func(resp kmsg.Response) { c.sendTranslated(k, resp) })
}

// sendTranslated returns when the response is written, or the connection is closed.
func (c *directConn) sendTranslated(k *slot, resp kmsg.Response) {
	if k.API.Topics {
		c.srv.topicsChangedByName(changedTopics(resp, c.srv.o.Upstream.Topics()), k.API.Deletes)
	}
	limitUnsent(c.socket, kernelsLimit)
	limit := time.AfterFunc(legacy.MaxWriteTime, func() { c.close(errSlowReader) })
	defer limit.Stop()
	k.CompleteWith(resp)
	c.handled(k)
	c.flushed()
}

// logRefused logs why records cannot be converted, because old responses have no place for an error message.
func (k *slot) logRefused(topic string, partition int32, code int16, cause error) {
	k.CountError(code)
	if dropped, ok := k.c.srv.refusedLog.allow(time.Now()); ok {
		k.c.srv.o.Log.Warn().Err(cause).Str("client", k.c.remote).Str("client_id", k.c.clientID).Str("name", apiName(k.API.Key)).
			Str("topic", topic).Int32("partition", partition).Int("unlogged", dropped).Msg("cannot convert records for an old client")
	}
}

// isTranslating reports whether the reader is translating a request. REQUIRES mu.
func (c *directConn) isTranslating() bool {
	k := c.handling
	return k != nil && !k.API.IsLocal() && k.Version < k.API.Current
}
