package clients

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// Client identifies a client. It has no port, because the port changes with each connection.
type Client struct {
	ID   string
	Host string // in Kafka's format: "/127.0.0.1"
}

func (c Client) compare(other Client) int {
	return cmp.Or(cmp.Compare(c.ID, other.ID), cmp.Compare(c.Host, other.Host))
}

// maxNameBytes is how much of a name Shorten keeps.
const maxNameBytes = 256

// Shorten limits the length of a name that a client has sent. A shortened name ends with "…".
func Shorten(name string) string {
	if len(name) <= maxNameBytes {
		return name
	}
	return strings.ToValidUTF8(name[:maxNameBytes], "") + "…"
}

// Connected describes one or more open connections of a client.
type Connected struct {
	Client
	Software    string // name and version of the client's library (KIP-511); "" if unknown
	Connections int
	Since       time.Time // when the oldest connection sent its first request
	IsOld       bool      // one of the connections has sent a request version that Kafka 4 has removed
}

// Merge combines the connections that have the same client and software, and sorts them by client. It reorders its
// argument.
func Merge(connections []Connected) []Connected {
	slices.SortFunc(connections, func(a, b Connected) int {
		return cmp.Or(a.compare(b.Client), cmp.Compare(a.Software, b.Software), a.Since.Compare(b.Since))
	})
	var merged []Connected
	for _, c := range connections {
		last := len(merged) - 1
		if last < 0 || merged[last].Client != c.Client || merged[last].Software != c.Software {
			merged = append(merged, c)
			continue
		}
		merged[last].Connections += c.Connections
		merged[last].IsOld = merged[last].IsOld || c.IsOld
	}
	return merged
}
