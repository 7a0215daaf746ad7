package changes

import (
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/internal/history"
)

// Sender is the client of a connection. It never changes, so all requests of the connection can share it.
type Sender struct {
	history.Actor
	connection uint64
	client     client
	isTool     bool
}

// client is a hash of a principal and a client id. It lacks the host, which often changes in a restart. 0 means unknown.
type client uint32

// NewSender returns the sender with the given number of its connection.
func NewSender(by history.Actor, connection uint64) *Sender {
	h := fnv.New32a()
	h.Write([]byte(by.Principal + "\x00" + by.ClientID))
	return &Sender{Actor: by, connection: connection, client: client(max(h.Sum32(), 1)), isTool: isTool(by.ClientID)}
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
// connection has sent too many in a row, or once the group has had too many without a pause. Tools have their own limits,
// so that such consumers cannot hide them.
var (
	toolLimits  = limits{inRow: 8, total: 32}
	otherLimits = limits{inRow: 3, total: 8}
)

const pause = time.Hour

type limits struct{ inRow, total uint8 }

// Resets decides which commits without a member reset the offsets of one group. It is soft state, and small enough for
// every stored group.
type Resets struct {
	usual client                          // the consumer that commits without being a member
	used  *struct{ tools, others series } // nil until a commit looks like a reset
}

type series struct {
	connection uint64 // of the latest commit
	at         int64  // when that connection took over, in Unix milliseconds
	limits            // how much of them is used
}

// IsReset reports whether a commit without a member is a reset, even if it moves forward. It looks like one if it comes
// from a tool, if the group has had members, or if another client usually commits.
func (r *Resets) IsReset(s *Sender, hadMembers bool, now time.Time) bool {
	if !s.isTool && !hadMembers && (r.usual == 0 || r.usual == s.client) {
		r.usual = s.client
		return false
	}
	if r.used == nil {
		r.used = new(struct{ tools, others series })
	}
	if s.isTool {
		return r.used.tools.admit(s.connection, toolLimits, now)
	}
	isReset := r.used.others.admit(s.connection, otherLimits, now)
	if !isReset {
		r.usual = s.client
	}
	return isReset
}

func (c *series) admit(connection uint64, most limits, now time.Time) bool {
	if connection != c.connection {
		if now.UnixMilli()-c.at >= pause.Milliseconds() {
			c.total = 0
		}
		c.connection, c.at, c.inRow = connection, now.UnixMilli(), 0
	}
	if c.inRow == most.inRow || c.total == most.total {
		return false
	}
	c.inRow++
	c.total++
	return true
}
