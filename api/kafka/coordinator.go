package kafka

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/peer/nodekey"
)

// Coordinator handles requests about groups, and knows whether kcoord or the broker owns a group or transactional id. It calls
// the function reply exactly once, from any goroutine. That function does not block.
type Coordinator interface {
	// Group sends a request to the shard of its group.
	Group(req group.Request, reply func(group.Response, error))
	// EachGroup sends a request to all shards. The responses are in the order of the shards.
	EachGroup(req group.Request, reply func([]group.Response, error))
	// VerifyTopics asks the brokers about the topics of several fetches at once. The result is for their field Verified.
	VerifyTopics(fetches []group.Fetch) group.VerifiedTopics
	// Has is a quick hint that kcoord owns a group or transactional id. It does not wait. If it returns false, ask Owners.
	Has(name entity.Name) bool
	// Owners looks up whether kcoord or the broker owns the group or transactional id that each Question names. The call may
	// block until the broker has responded, or until a move between kcoord and the broker has finished.
	Owners(ctx context.Context, questions []ownership.Question) []ownership.Answer
	// Cluster returns a client that sends requests to the brokers with kcoord's account. It returns nil if the coordinator was
	// configured without such a client, in which case kcoord owns all groups and transactional ids.
	Cluster() cluster.Brokers
	call.Giver
}

// Transactions handles requests about transactions. Each method calls its argument reply exactly once, from any goroutine. The
// function reply does not block.
type Transactions interface {
	// Txn sends a request to the shard of its transactional id.
	Txn(req txn.Request, reply func(txn.Response, error))
	// EachTxn sends a request to all shards. The responses are in the order of the shards.
	EachTxn(req txn.Request, reply func([]txn.Response, error))
	// CommitInTxn sends offsets to the transaction's shard, and then to the group's shard.
	CommitInTxn(req coordinator.TxnCommit, reply func(group.TxnCommitted, error))
	// Marker writes a marker to a partition of __consumer_offsets.
	Marker(partition int32, m group.Marker, reply func(group.Response, error))
}

// Groups returns the coordinator of groups for the current request.
func (c *conn) Groups() call.Groups {
	if c.IsFollower() {
		return follower{leader: c.role.Leader, conn: c}
	}
	return c.role.Node
}

// Transactions returns the coordinator of transactions for the current request.
func (c *conn) Transactions() call.Transactions {
	if c.IsFollower() {
		return follower{leader: c.role.Leader, conn: c}
	}
	return c.role.Node
}

// Giver implements call.Ownership.
func (c *conn) Giver() call.Giver { return c.role.Node }

// Owns implements call.Ownership. A follower that has a leader returns false, because it cannot know the owner without asking
// that leader.
func (c *conn) Owns(name entity.Name) bool {
	role := c.srv.latestRole()
	if role.Node == nil {
		return role.Leader == nil
	}
	return role.Node.Has(name) && !c.belongsElsewhere(name)
}

// ownerSource tells who owns groups and transactional ids. It is a Node or a Leader.
type ownerSource interface {
	Owners(ctx context.Context, questions []ownership.Question) []ownership.Answer
}

// ownerSource returns nil if this node cannot reach a leader.
func (r *Role) ownerSource() ownerSource {
	if r.Node != nil {
		return r.Node
	}
	return r.Leader
}

// Owners implements call.Ownership. If there is no leader to ask, it names kcoord as the owner of everything, so that kcoord's
// handlers send the error.
func (c *conn) Owners(questions []call.Question) []ownership.Answer {
	source := c.srv.latestRole().ownerSource()
	if source == nil || len(questions) == 0 {
		return slices.Repeat([]ownership.Answer{{Owner: ownership.Kcoord}}, len(questions))
	}
	answers := source.Owners(c.Context(), questions)
	c.lookUpHidden(source, entity.Group, questions, answers)
	c.lookUpHidden(source, entity.Txn, questions, answers)
	for i, q := range questions {
		if answers[i].Owner == ownership.Kcoord && c.belongsElsewhere(q.Name) {
			answers[i].Owner = ownership.Nobody // the client gets NOT_COORDINATOR
		}
	}
	return answers
}

// lookUpHidden finds the owners of the groups or transactional ids that kcoord's account is not allowed to describe. It looks
// them up on the client's own connection to the broker, and updates their entries in answers. It includes the ids that count as
// kcoord's because an earlier lookup did not find them at the broker.
func (c *conn) lookUpHidden(source ownerSource, kind entity.Kind, questions []call.Question, answers []ownership.Answer) {
	var hidden []int
	var ids []string
	for i, a := range answers {
		if a.IsHidden && a.Owner != ownership.Broker && questions[i].Kind == kind {
			hidden, ids = append(hidden, i), append(ids, questions[i].ID)
		}
	}
	if hidden == nil {
		return
	}
	findings, err := cluster.LookUp(c.Context(), cluster.RequestorFunc(c.askNewest), kind, ids)
	if err != nil {
		return
	}
	var absent []string
	for _, i := range hidden {
		if answers[i].Owner == ownership.Nobody && findings[questions[i].ID] == (cluster.Finding{}) {
			absent = append(absent, questions[i].ID)
		}
	}
	maps.Copy(findings, c.confirmAbsent(kind, absent))
	var found []call.Question
	var foundAt []int
	for _, i := range hidden {
		switch q, f := questions[i], findings[questions[i].ID]; {
		case f == cluster.Finding{} && answers[i].Owner == ownership.Kcoord: // the broker has not found the id, but confirmAbsent has not checked that answer, so do not renew the cached owner
		case f.Err == nil, f.IsDenied() && c.kind.ignoresACLs():
			q.Recheck, q.Found = false, ownership.Kcoord
			if f.Has {
				q.Found = ownership.Broker
			}
			found, foundAt = append(found, q), append(foundAt, i)
		case answers[i].Owner == ownership.Nobody:
			answers[i].Owner = c.handlerWithoutOwner(kind, f)
		}
	}
	if found == nil {
		return
	}
	for j, a := range source.Owners(c.Context(), found) {
		answers[foundAt[j]] = a
	}
}

// confirmAbsent double-checks the groups or transactional ids that the client's broker reports as missing, and returns the
// results. The report may be wrong: a broker that is no longer the coordinator does not know recently created ids. So
// confirmAbsent first checks that the other brokers agree on who the coordinator is. Then it looks the ids up again at the
// client's broker.
func (c *conn) confirmAbsent(kind entity.Kind, ids []string) (findings map[string]cluster.Finding) {
	if len(ids) == 0 {
		return nil
	}
	err := c.confirmCoordinator(entity.Name{Kind: kind, ID: ids[0]})
	if err == nil {
		findings, err = cluster.LookUp(c.Context(), cluster.RequestorFunc(c.askNewest), kind, ids)
	}
	if err != nil {
		findings = make(map[string]cluster.Finding, len(ids))
		for _, id := range ids {
			findings[id] = cluster.Finding{Err: kerr.CoordinatorNotAvailable}
		}
	}
	return findings
}

// confirmCoordinator asks the client's broker for the coordinator of a group or transactional id. That answer may be out of date,
// so confirmCoordinator returns an error unless the other brokers confirm it.
func (c *conn) confirmCoordinator(name entity.Name) error {
	req := &kmsg.FindCoordinatorRequest{CoordinatorType: int8(name.Kind), CoordinatorKey: name.ID, CoordinatorKeys: []string{name.ID}}
	found, err := req.RequestWith(c.Context(), cluster.RequestorFunc(c.askNewest))
	if err != nil {
		return err
	}
	if len(found.Coordinators) > 0 {
		found.NodeID, found.ErrorCode = found.Coordinators[0].NodeID, found.Coordinators[0].ErrorCode
	}
	if err := kerr.ErrorForCode(found.ErrorCode); err != nil {
		return err
	}
	var witnesses *cluster.Client
	if node := c.srv.latestRole().Node; node != nil {
		witnesses, _ = node.Cluster().(*cluster.Client)
	}
	if witnesses == nil {
		if witnesses, err = c.srv.followerWitnesses(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(c.Context(), accountTimeout)
	defer cancel()
	return witnesses.Confirm(ctx, name.Kind, found.NodeID)
}

// openWitnesses returns a client that sends requests to the brokers with kcoord's account. A follower uses this client to ask the
// brokers who the coordinator is, because only the leader has a coordinator.Node with such a client. On every node,
// firstbatch.Guard uses it too. Server.Shutdown closes it.
func (s *Server) openWitnesses() (*cluster.Client, error) {
	client, err := kgo.NewClient(append(s.o.Upstream.ClientOptions(), kgo.DisableClientMetrics())...)
	if err != nil {
		return nil, err
	}
	s.closeWitnesses = client.Close
	return cluster.New(ordinarySender{client}), nil
}

// ordinarySender is a cluster.Sender that sends no node key (see package nodekey), so other sidecars treat it as an ordinary
// client. Those sidecars would refuse this node's key if the node is only an observer in the quorum.
type ordinarySender struct{ client *kgo.Client }

func (s ordinarySender) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	broker := s.client.SeedBrokers()[0]
	if node != cluster.AnyBroker {
		broker = s.client.Broker(int(node))
	}
	resp, err := broker.Request(ctx, req)
	if err != nil { // the broker may have a new address
		s.client.ForceMetadataRefresh()
	}
	return resp, err
}

// handlerWithoutOwner decides who handles the current request if a lookup on the client's connection has not revealed the owner
// of the group or transactional id. It picks kcoord or the broker, but only if the request cannot create the id at the side that
// it picks. If neither side is safe, it returns Nobody.
func (c *conn) handlerWithoutOwner(kind entity.Kind, f cluster.Finding) ownership.Owner {
	key := kmsg.Produce // Produce is checked outside a handler, so c.handling is nil for it
	if c.handling != nil {
		key = c.handling.API.Key
	}
	switch {
	case key == kmsg.FindCoordinator: // the broker's answer sends the client to the coordinator, which knows the id if it exists
		return ownership.Broker
	case kind == entity.Txn && key != kmsg.InitProducerID: // only InitProducerId creates the id, and kcoord does not have it, so only a broker can know this producer
		return ownership.Broker
	case f.IsDenied(): // the client lacks the right, so kcoord's own checks will refuse it
		return ownership.Kcoord
	}
	return ownership.Nobody
}

// askNewest sends a request on the client's connection, in the newest version that the broker supports.
func (c *conn) askNewest(_ context.Context, req kmsg.Request) (resp kmsg.Response, err error) {
	_, last, err := c.kind.BrokerVersions(kmsg.Key(req.Key()))
	if errors.Is(err, kerr.UnsupportedVersion) {
		return nil, cluster.ErrUnsupported
	} else if err != nil {
		return nil, err
	}
	req.SetVersion(min(last, req.MaxVersion()))
	if resp, err = c.kind.AskBroker().Ask(req); err != nil && c.endError() == nil {
		c.close(err)
	}
	return resp, err
}

// ListsBroker implements call.Ownership. It reports whether a list response includes the groups and transactional ids that the
// broker owns. The result is false at a gateway's own port in a quorum, because clients also ask the brokers' ports and would see
// the entries twice.
func (c *directConn) ListsBroker() bool {
	hasOwners := c.srv.latestRole().ownerSource() != nil
	return hasOwners && !c.srv.o.Embedded && (c.port.listener.Gateway == nil || c.port.node >= 0 || c.srv.o.Quorum == nil)
}

// accountTimeout limits how long a client waits for the requests that kcoord sends to brokers with kcoord's own account.
const accountTimeout = 5 * time.Second

// ForwardWithAccount implements call.Broker.
func (c *conn) ForwardWithAccount(name entity.Name, req kmsg.Request) (kmsg.Response, error) {
	node := c.srv.latestRole().Node
	if node == nil {
		return nil, coordinator.ErrNotCoordinator
	}
	ctx, cancel := context.WithTimeout(c.Context(), accountTimeout)
	defer cancel()
	c.srv.m.passedThrough(kmsg.Key(req.Key()))
	resp, err := node.Cluster().Coordinator(ctx, name, req)
	if err != nil {
		return nil, coordinator.ErrNotCoordinator
	}
	return resp, nil
}

// isForBrokerItself reports whether the current request comes from another node of the quorum, and is meant for the broker behind
// this sidecar. Nodes identify themselves with a key: see package nodekey. A connection without a key is an ordinary client,
// whatever its client id. A connection with an unknown key is refused, because its sender would mistake kcoord's answers for the
// broker's.
func (c *directConn) isForBrokerItself(a *call.API, version int16, body []byte) (bool, error) {
	if c.clientID != cluster.ClientID || c.port.listener.Gateway != nil || c.srv.o.Embedded {
		return false, nil
	}
	if a.Key == kmsg.ApiVersions && version <= a.Max && c.nodeKey == "" && len(body) <= maxSoftwareBytes {
		if req := (&kmsg.ApiVersionsRequest{Version: version}); wire.DecodeRequest(req, body) == nil {
			c.nodeKey = nodekey.Of(req)
		}
	}
	switch {
	case c.nodeKey == "" || c.isStranger() || saslAPIs[a.Key] != nil:
		return false, nil
	case a.Key == kmsg.ApiVersions: // accept even an unknown key: a node connects before it becomes the leader, when the other nodes may not know its key yet
		return true, nil
	case c.srv.o.Quorum != nil && c.srv.o.Quorum.HasKey(c.nodeKey):
		return true, nil
	}
	return false, errOtherKcoord
}
