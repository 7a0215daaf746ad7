package quorum

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"net"
	"slices"
	"strconv"
)

// Member is a node with one data folder. A node with a new folder is another member.
type Member struct {
	Node      int32    `json:"node"`
	Directory [16]byte `json:"directory"`
	// Endpoints are the addresses of the node's quorum port.
	Endpoints []Endpoint `json:"endpoints"`
	// Versions are the metadata versions that the node's build supports. They are zero until the node has registered.
	Versions Range `json:"versions"`
	// Info is replicated to all nodes. The quorum does not read it. It is empty until the node has registered.
	Info []byte `json:"info,omitempty"`
	// Attendance is set only in the replicated list of members. A node leaves it empty when it describes itself.
	Attendance
}

// Endpoint is a named listener.
type Endpoint struct {
	Name string `json:"name"`
	Host string `json:"host"`
	Port uint16 `json:"port"`
}

// Range is a range of versions, including both ends.
type Range struct {
	Min int16 `json:"min"`
	Max int16 `json:"max"`
}

// Contains reports whether a version is in the range.
func (r Range) Contains(version int16) bool { return r.Min <= version && version <= r.Max }

// Address returns HOST:PORT.
func (e Endpoint) Address() string { return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))) }

// Endpoint returns the member's endpoint with this name.
func (m Member) Endpoint(name string) (Endpoint, bool) {
	for _, e := range m.Endpoints {
		if e.Name == name {
			return e, true
		}
	}
	return Endpoint{}, false
}

// String returns the node id and the directory id.
func (m Member) String() string {
	if !m.hasDirectory() {
		return fmt.Sprintf("node %d", m.Node)
	}
	return fmt.Sprintf("node %d (directory %s)", m.Node, base64.RawURLEncoding.EncodeToString(m.Directory[:]))
}

func (m Member) hasDirectory() bool { return m.Directory != [16]byte{} }

func (m Member) equal(o Member) bool {
	return m.Node == o.Node && m.Directory == o.Directory && slices.Equal(m.Endpoints, o.Endpoints) &&
		m.Versions == o.Versions && bytes.Equal(m.Info, o.Info)
}
