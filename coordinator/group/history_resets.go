package group

import (
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/history"
)

// Sender is the client of a connection, as the history names it. It never changes, so all its requests can share it.
type Sender struct {
	history.Actor
	connection uint64
	client     clientHash
	isTool     bool
}

// clientHash is a hash of a principal and a client id. It lacks the host, which often changes in a restart. 0 means unknown.
type clientHash uint32

// NewSender returns the sender with the given number of its connection.
func NewSender(by history.Actor, connection uint64) *Sender {
	h := fnv.New32a()
	h.Write([]byte(by.Principal + "\x00" + by.ClientID))
	return &Sender{Actor: by, connection: connection, client: clientHash(max(h.Sum32(), 1)), isTool: isTool(by.ClientID)}
}

// The default client ids of tools that reset offsets. The admin clients of franz-go, librdkafka and Sarama have the same
// ids as their consumers.
var (
	toolIDs      = []string{"kadm", "kcl", "rpk", "redpanda-console"}
	toolPrefixes = []string{"adminclient", "kafkactl", "kafka-ui-admin", "kafbat-ui-admin"}
)

func isTool(id string) bool {
	return slices.Contains(toolIDs, id) || slices.ContainsFunc(toolPrefixes, func(p string) bool { return strings.HasPrefix(id, p) })
}

// IsTool reports whether the sender has the client id of an admin tool.
func (s *Sender) IsTool() bool { return s.isTool }

// Consumers that choose their own partitions commit just like tools, but all day. So commits count as progress once one
// connection has sent too many rounds in a row, or once the group has had too many without a pause. A round lasts until a
// partition is committed again, so a script can reset any number of partitions. Tools have their own limits, so that
// consumers cannot hide them.
var (
	toolLimits  = roundLimits{inRow: 8, total: 32}
	otherLimits = roundLimits{inRow: 3, total: 8}
)

const resetPause = time.Hour

type roundLimits struct{ inRow, total uint8 }

// resets decides which commits without a member reset the offsets of one group. It is soft state, and small enough for
// every stored group.
type resets struct {
	usual clientHash                           // the consumer that commits without being a member
	used  *struct{ tools, others resetSeries } // nil until a commit looks like a reset
}

type resetSeries struct {
	connection  uint64 // of the latest commit
	at          int64  // when that connection took over, in Unix milliseconds
	round       int64  // when the current round began; 0 if the limits have refused it
	roundLimits        // how much of them is used
}

// isReset reports whether a commit without a member is a reset, even if it moves forward. It looks like one if it comes
// from a tool, if the group has had members, or if another client usually commits. g may be nil.
func (r *resets) isReset(s *Sender, hadMembers bool, now time.Time, g *state.Group, recs []state.Record) bool {
	if !s.isTool && !hadMembers && (r.usual == 0 || r.usual == s.client) {
		r.usual = s.client
		return false
	}
	if r.used == nil {
		r.used = new(struct{ tools, others resetSeries })
	}
	if c := &r.used.tools; s.isTool {
		return c.isInRound(now, g, recs) || c.admit(s.connection, toolLimits, now)
	}
	c := &r.used.others
	// In a group that never had members, other connections are usually the consumers of other partitions.
	if (hadMembers || s.connection == c.connection) && c.isInRound(now, g, recs) || c.admit(s.connection, otherLimits, now) {
		return true
	}
	r.usual = s.client
	return false
}

// isInRound reports whether a commit continues the current round.
func (c *resetSeries) isInRound(now time.Time, g *state.Group, recs []state.Record) bool {
	if c.round == 0 || now.UnixMilli() < c.round || g == nil {
		return false
	}
	for i := range recs {
		if o, has := g.Offset(recs[i].Topic, recs[i].Partition); has && o.Committed.UnixMilli() >= c.round {
			return false
		}
	}
	return true
}

// admit begins a round, if the limits allow it.
func (c *resetSeries) admit(connection uint64, most roundLimits, now time.Time) bool {
	if connection != c.connection {
		if now.UnixMilli()-c.at >= resetPause.Milliseconds() {
			c.total = 0
		}
		c.connection, c.at, c.inRow = connection, now.UnixMilli(), 0
	}
	if c.inRow == most.inRow || c.total == most.total {
		c.round = 0
		return false
	}
	c.round = now.UnixMilli()
	c.inRow++
	c.total++
	return true
}
