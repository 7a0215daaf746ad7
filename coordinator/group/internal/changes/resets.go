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
	client     Client
	isTool     bool
}

// Client is a hash of a sender's principal, client id and host. 0 means unknown.
type Client uint32

// NewSender returns the sender with the given number of its connection.
func NewSender(by history.Actor, connection uint64) *Sender {
	h := fnv.New32a()
	h.Write([]byte(by.Principal + "\x00" + by.ClientID + "\x00" + by.Host))
	return &Sender{Actor: by, connection: connection, client: Client(max(h.Sum32(), 1)), isTool: isTool(by.ClientID)}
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

// MayReset reports whether a commit without a member looks like a reset. It updates previous, the client of the group's
// previous such commit. Tools do not count for that, so a consumer can go on after a reset without causing another one.
func (s *Sender) MayReset(previous *Client, hadMembers bool) bool {
	if s.isTool {
		return true
	}
	isOther := *previous != 0 && *previous != s.client
	*previous = s.client
	return hadMembers || isOther
}

// Consumers that choose their own partitions commit just like tools, but all day. So commits count as progress once one
// connection has sent too many in a row, or once the group has had too many without a pause. Tools have their own limits,
// so that such consumers cannot hide them.
var (
	toolLimits  = limits{inRow: 8, total: 32}
	otherLimits = limits{inRow: 3, total: 8}
)

const pause = time.Hour

type limits struct{ inRow, total uint8 }

// Resets limits how many commits of one group count as resets. It is soft state.
type Resets struct{ tools, others series }

type series struct {
	connection uint64 // of the latest commit
	at         int64  // of the latest commit that was not a repetition by the same connection, in Unix milliseconds
	limits            // how much of them is used
}

// Admit reports whether a commit that looks like a reset counts as one.
func (r *Resets) Admit(s *Sender, now time.Time) bool {
	c, most := &r.others, otherLimits
	if s.isTool {
		c, most = &r.tools, toolLimits
	}
	if s.connection != c.connection {
		if now.UnixMilli()-c.at >= pause.Milliseconds() {
			c.total = 0
		}
		c.connection, c.at, c.inRow = s.connection, now.UnixMilli(), 0
	}
	if c.inRow == most.inRow || c.total == most.total {
		return false
	}
	c.inRow++
	c.total++
	return true
}
