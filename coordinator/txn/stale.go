package txn

// Late requests are a problem of transaction version 1. A producer's request times out, and the producer continues with the same
// epoch over a new connection. If the first request still arrives, it looks like a request of the next transaction. In version 2
// each transaction has its own epoch. In version 1 only the connection shows that a request is late: a producer sends all
// requests of a kind over one connection. Once it has used a newer connection, requests on older ones are late.
//
// A producer's latest connection is kept only in memory. A restart loses this state, but also closes all connections. An election
// does not close them, so the leader refuses connections from before its term. The producer then repeats the request over a new
// one.
//
// Some libraries share a pool of connections, or never retry a request. So api/kafka passes the connection to this package only
// for libraries that are known to work with this check. The requests of other clients never count as late, as in Kafka.

// checkControl stores the connection of a control request (AddPartitionsToTxn, AddOffsetsToTxn, EndTxn), unless the
// request is late. It ignores requests of fenced producers.
func (m *Machine) checkControl(e *entry, request string, by Client, p Producer) (Stale, bool) {
	t := m.hard.Txn(e.id)
	if t == nil || t.Producer != p {
		return Stale{}, false
	}
	if m.isLate(by, e.owner) {
		return m.noteStale(e, request, by, p, e.owner), true
	}
	by.Conn = max(by.Conn, e.owner.Conn)
	e.owner, e.lastSeen = by.short(), m.now
	return Stale{}, false
}

// committer is the client that sent the latest TxnOffsetCommit of a group.
type committer struct {
	Client
	group string
}

// checkCommitter detects a TxnOffsetCommit that arrives late on an old connection, as checkControl does for control requests. It
// tracks the connection of these commits separately. Some clients send them over the connection of their control requests. Other
// clients use a second connection, which may be older than the latest control connection.
func (m *Machine) checkCommitter(e *entry, r VerifyOffsets) (Stale, bool) {
	latest := Client{}
	if e.committer.group == r.Group {
		latest = e.committer.Client
	}
	if r.Control && e.owner.Conn > latest.Conn {
		latest = e.owner
	}
	if m.isLate(r.Client, latest) {
		return m.noteStale(e, "TxnOffsetCommit", r.Client, r.Producer, latest), true
	}
	e.committer = committer{r.Client, r.Group}
	return Stale{}, false
}

func (m *Machine) isLate(by, latest Client) bool {
	return m.cfg.FenceStale && (by.PredatesTerm || (by.Conn != 0 && by.Conn < latest.Conn))
}

func (m *Machine) noteStale(e *entry, request string, by Client, p Producer, latest Client) Stale {
	if by.Conn >= latest.Conn { // no newer connection is known, so this one just predates the leader's term: normal after an election
		return Stale{PredatesTerm: true}
	}
	m.counts.Stale++
	m.note(e, Event{Rule: RuleStale, By: by, Request: request, Before: p, After: p})
	return Stale{Client: latest}
}
