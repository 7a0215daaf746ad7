package quorum

import (
	"encoding/binary"
	"errors"
	"net"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/storage/internal/link"
)

// note is the extra data that accompanies each raft message. It is encoded as the number of fields, followed by a varint for each
// field. A later release may append fields: unknown ones are skipped, and missing ones are zero.
type note struct {
	flags uint64
	// stamp is the leader's clock in a heartbeat, and the response repeats it. promise is the number of nanoseconds for which the
	// responding follower will not vote.
	stamp, promise uint64
	// These fields are only in heartbeats. match and matchTerm are the index and the term of the last entry that the follower has
	// acknowledged. cut is an index up to which all members have stored the log.
	match, matchTerm, committed, last, cut uint64
	// These fields are only in pre-votes and their responses: the sender's term, and its last applied entry.
	term, applied, appliedTerm uint64
	// clock is set in the response to a heartbeat. It is the follower's wall clock, in microseconds since 1970.
	clock uint64
	// space is the sender's diskspace.Level.
	space uint64
	// writeTime is the sender's Replica.writeTime, in nanoseconds.
	writeTime uint64
	// streak counts the recent handovers of the leadership. It is set only in heartbeats.
	streak streak
}

const (
	flagRetired = 1 << iota
	flagRecovering
	flagLacksMatch
	flagStalled
	// flagWrongClock is sent in a heartbeat, and says that the receiver's wall clock is wrong.
	flagWrongClock
	flagHasYielded

	// flagsUnreliable combines the flags that each mean that the quorum cannot rely on a node.
	flagsUnreliable = flagRetired | flagRecovering | flagStalled
)

func (n *note) fields() [15]*uint64 {
	return [...]*uint64{
		&n.flags, &n.stamp, &n.promise, &n.match, &n.matchTerm, &n.committed, &n.last, &n.cut, &n.term, &n.applied, &n.appliedTerm, &n.clock, &n.space, &n.writeTime,
		(*uint64)(&n.streak),
	}
}

func encodeMessage(to []byte, m *pb.Message, n *note) ([]byte, error) {
	fields := n.fields()
	to = append(to, byte(len(fields)))
	for _, f := range fields {
		to = binary.AppendUvarint(to, *f)
	}
	return proto.MarshalOptions{}.MarshalAppend(to, m)
}

var errMalformed = errors.New("malformed message")

func decodeMessage(b []byte) (m *pb.Message, n note, err error) {
	if len(b) == 0 {
		return nil, n, errMalformed
	}
	fields, count, b := n.fields(), int(b[0]), b[1:]
	for i := range count {
		value, size := binary.Uvarint(b)
		if size <= 0 {
			return nil, n, errMalformed
		}
		b = b[size:]
		if i < len(fields) {
			*fields[i] = value
		}
	}
	m = new(pb.Message)
	return m, n, proto.Unmarshal(b, m)
}

func (r *Replica) noteFor(m *pb.Message) note {
	n := note{space: uint64(r.o.Space.Level()), writeTime: uint64(r.writeTime())}
	if r.election.hasYielded {
		n.flags |= flagHasYielded
	}
	if r.isRetired {
		n.flags |= flagRetired
	}
	if r.recovery.isActive {
		n.flags |= flagRecovering
	}
	if r.isStalled() {
		n.flags |= flagStalled
	}
	switch m.GetType() {
	case pb.MsgPreVote, pb.MsgPreVoteResp:
		n.term, n.applied, n.appliedTerm = r.term, r.log.applied, r.log.termOf(r.log.applied)
	case pb.MsgHeartbeat:
		n.stamp, n.committed, n.last, n.streak = uint64(r.now()), r.log.committed, r.log.last, r.election.streak
		if l := r.leading; l != nil && l.followers[m.GetTo()] != nil {
			n.cut, n.match = r.cut(l), l.followers[m.GetTo()].match
			if l.hasWrongClock(m.GetTo()) {
				n.flags |= flagWrongClock
			}
			n.matchTerm = l.term
			if n.match < l.first {
				n.matchTerm = r.log.termOf(n.match)
			}
		}
	case pb.MsgHeartbeatResp:
		n.stamp, n.promise = r.following.stamp, uint64(min(r.o.FetchTimeout, maxPromise))
		n.clock = uint64(r.o.wallClock().UnixMicro())
		if r.recovery.lacksMatch {
			n.flags |= flagLacksMatch
		}
	}
	return n
}

// send passes a message to the network, which may lose it.
func (r *Replica) send(m *pb.Message) {
	if r.ctx.Err() != nil || m.GetTo() == raft.None {
		return
	}
	if m.GetType() == pb.MsgSnap {
		r.startSnapshot(m.GetTo())
		return
	}
	n := r.noteFor(m)
	var err error
	if r.encoded, err = encodeMessage(r.encoded[:0], m, &n); err == nil {
		r.senderTo(m.GetTo()).Send(r.encoded)
	}
}

// serveMessages receives a node's messages. It replaces that node's earlier connection.
func (r *Replica) serveMessages(c net.Conn, from *hello) error {
	r.mu.Lock()
	p := r.peer(from.ID)
	earlier := p.incoming
	p.incoming = c
	r.mu.Unlock()
	if earlier != nil {
		go earlier.Close() // TLS may wait for the network
	}
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if p.incoming == c {
			p.incoming = nil
		}
	}()
	return link.Receive(c, func(b []byte) error {
		m, n, err := decodeMessage(b)
		if err != nil || m.GetFrom() != from.ID || m.GetTo() != r.id || m.GetTerm() == 0 {
			return errMalformed
		}
		r.mu.Lock()
		if r.ctx.Err() != nil || p.incoming != c || r.isOtherQuorum(from) {
			r.mu.Unlock()
			return net.ErrClosed
		}
		err = r.receive(m, &n)
		r.unlock()
		if err != nil {
			r.fail(err)
		}
		return err
	})
}
