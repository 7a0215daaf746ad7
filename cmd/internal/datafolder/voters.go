package datafolder

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/config"
)

// Voter is one of the first voters of a quorum.
type Voter struct {
	NodeID      int32
	Address     string
	DirectoryID [16]byte
}

// ParseVoters parses a comma-separated list of ID@HOST:PORT:DIRECTORY-ID.
func ParseVoters(list string) ([]Voter, error) {
	var voters []Voter
	for entry := range strings.SplitSeq(list, ",") {
		colon := max(strings.LastIndexByte(entry, ':'), 0)
		v, err := config.ParseVoter(entry[:colon])
		if err != nil {
			return nil, fmt.Errorf("%q does not have the form ID@HOST:PORT:DIRECTORY-ID", entry)
		}
		directory, err := parseUUID(strings.TrimSpace(entry[colon+1:]))
		if err != nil {
			return nil, err
		}
		for _, other := range voters {
			if other.NodeID == v.ID || other.Address == v.Address || other.DirectoryID == directory {
				return nil, fmt.Errorf("%q repeats the node id, address or directory id of another voter", entry)
			}
		}
		voters = append(voters, Voter{v.ID, v.Address, directory})
	}
	return voters, nil
}

func formatVoters(voters []Voter) string {
	var entries []string
	for _, v := range voters {
		entries = append(entries, fmt.Sprintf("%d@%s:%s", v.NodeID, v.Address, FormatUUID(v.DirectoryID)))
	}
	return strings.Join(entries, ",")
}

// RandomUUID returns a new id. Its text does not begin with a dash, so commands do not take it for a flag.
func RandomUUID() (id [16]byte) {
	for {
		_, _ = rand.Read(id[:]) // never fails
		if FormatUUID(id)[0] != '-' {
			return id
		}
	}
}

// FormatUUID returns an id in Kafka's notation.
func FormatUUID(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

func parseUUID(text string) (id [16]byte, err error) {
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) != len(id) || [16]byte(b) == id {
		return id, fmt.Errorf("%q is not a directory id like those of kcoord storage random-uuid", text)
	}
	return [16]byte(b), nil
}
