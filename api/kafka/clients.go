package kafka

import (
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/internal/codec/recordbin"
	"github.com/kcoord/kcoord/internal/model/clients"
)

// Clients returns the connected clients, without the connections on which kcoord tests its own ports. Each connection is listed
// with the client id of its first request.
func (s *Server) Clients() []clients.Connected {
	var all []clients.Connected
	for _, c := range s.connections() {
		c.mu.Lock()
		if c.isIdentified() && c.client.ID != upstream.ProbeID {
			all = append(all, c.client)
		}
		c.mu.Unlock()
	}
	return clients.Merge(all)
}

// OldClients returns the registry of the requests in old protocol versions that the server has received since it started.
func (s *Server) OldClients() *clients.Registry { return &s.oldClients }

// isIdentified reports whether directConn.client is set. The caller must hold mu, unless it is the goroutine that reads the requests.
func (c *directConn) isIdentified() bool { return c.client.Connections > 0 }

// identify reads the client id from a connection's first request, and from each request in a version that Kafka 4 removed. It
// returns errDenied if the client must not send the request.
func (c *directConn) identify(a *call.API, h *wire.Header) error {
	b, err := c.in.Peek(h.Size)
	if err != nil {
		return err
	}
	c.setClientID(b[wire.MinHeaderSize:])
	isOld, id := a.IsOld(h.Version), clients.Shorten(c.clientID)
	c.mu.Lock()
	if !c.isIdentified() {
		c.client = clients.Connected{Client: clients.Client{ID: id, Host: c.host}, Connections: 1, Since: time.Now()}
	}
	c.client.IsOld = isOld
	c.mu.Unlock()
	if !isOld {
		return nil
	}
	return c.admitOld(a, h.Version)
}

func (c *conn) setClientID(id []byte) {
	if c.clientID != string(id) {
		c.clientID = recordbin.JavaString(id)
	}
}

// setSoftware keeps the name and version of the client's library, if the request contains them.
func (c *directConn) setSoftware(req *kmsg.ApiVersionsRequest) {
	if req.ClientSoftwareName == "" {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.client.Software = clients.Shorten(req.ClientSoftwareName + " " + req.ClientSoftwareVersion)
}

// oldOutcome returns how kcoord treats this client's requests in versions that Kafka 4 removed. The policy for old clients
// decides that by the client id of the latest request. Only the connection's reader goroutine may call oldOutcome.
func (c *directConn) oldOutcome() clients.Outcome {
	return c.srv.limits.Load().OldClients.Decide(c.clientID)
}

// admitOld counts a request in a version that Kafka 4 removed. It returns errDenied if the policy for old clients denies the
// request.
func (c *directConn) admitOld(a *call.API, version int16) error {
	outcome := c.oldOutcome()
	req := clients.OldRequest{Client: clients.Client{ID: c.clientID, Host: c.host}, API: c.srv.m.apis[a.Key].name, Version: version}
	c.srv.m.oldRequests.WithLabelValues(req.API, strconv.Itoa(int(version)), string(outcome)).Inc()
	if c.srv.oldClients.Record(req, outcome, time.Now()) {
		c.warnOld(req, outcome)
	}
	if outcome == clients.Denied {
		return errDenied
	}
	return nil
}

func (c *directConn) warnOld(req clients.OldRequest, outcome clients.Outcome) {
	dropped, ok := c.srv.oldClientsLog.allow(time.Now())
	if !ok {
		return
	}
	e := c.srv.o.Log.Warn().Str("clientId", clients.Shorten(req.ID)).Str("client", c.remote).Str("name", req.API).Int16("version", req.Version)
	if dropped > 0 {
		e = e.Int("unlogged", dropped)
	}
	if outcome == clients.Denied {
		e.Msg("denied a request version that Kafka 4 removed, and closed the connection: upgrade the client, or allow it in legacy.clients.ids")
		return
	}
	e.Msg("served a request version that Kafka 4 removed: upgrade the client, or allow it in legacy.clients.ids to stop this warning")
}

// withoutDenied removes the old API versions from the ApiVersions announcement if the client must not use them. The old versions
// of Produce stay, as in Kafka 4, because librdkafka turns off compression if version 0 is missing (KAFKA-18659).
func (c *directConn) withoutDenied(all *announcement) *announcement {
	if c.oldOutcome() != clients.Denied {
		return all
	}
	a := *all
	keys := slices.Clone(a.resp.ApiKeys)
	for i, v := range keys {
		if v.ApiKey != int16(kmsg.Produce) {
			keys[i].MinVersion = max(v.MinVersion, c.srv.table[kmsg.Key(v.ApiKey)].Current)
		}
	}
	a.resp.ApiKeys = slices.DeleteFunc(keys, func(v kmsg.ApiVersionsResponseApiKey) bool { return v.MinVersion > v.MaxVersion })
	return &a
}
