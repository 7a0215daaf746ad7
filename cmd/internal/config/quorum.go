package config

import (
	"errors"
	"fmt"
	"math"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kcoord/kcoord/internal/net/ssl"
)

// Quorum contains the settings for a node of a quorum.
type Quorum struct {
	NodeID    int    // -1 if not set
	Listen    string // address of the quorum port; "" for a kcoord that runs alone
	Advertise string // address at which other nodes reach the quorum port; if empty, it is Listen

	BootstrapServers []string
	Voters           []Voter // only for a static quorum
	AutoJoin         bool

	FetchTimeout    time.Duration
	ElectionTimeout time.Duration
	RequestTimeout  time.Duration
	SnapshotRate    int // bytes per second

	SSL            ssl.Settings
	NodePrincipals []string // the principals of the nodes' certificates
}

// Voter is a node id with the address of the node's quorum port.
type Voter struct {
	ID      int32
	Address string
}

// ParseVoter parses ID@HOST:PORT.
func ParseVoter(s string) (Voter, error) {
	id, address, _ := strings.Cut(strings.TrimSpace(s), "@")
	n, err := strconv.ParseInt(id, 10, 32)
	if err != nil || n < 0 || !isReachable(address) {
		return Voter{}, fmt.Errorf("%q does not have the form ID@HOST:PORT", s)
	}
	return Voter{int32(n), address}, nil
}

// isReachable reports whether an address is valid and specific: its host is not a wildcard, and its port is not 0.
func isReachable(address string) bool {
	at, err := parseAddress(address)
	return err == nil && at.Port != 0 && !isWildcard(at.Host)
}

func isWildcard(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }

func quorumKeys() []Key {
	return []Key{
		integer("quorum.node.id", -1, -1, maxInt32, func(c *Config) *int { return &c.Quorum.NodeID },
			"The id of this node in the quorum. `kcoord storage format` stores it in the data folder. With -1, `kcoord serve` uses the stored id, and `kcoord storage format` uses `node.id`."),
		address("quorum.listen", "", func(c *Config) *string { return &c.Quorum.Listen },
			"The address of the quorum port, for the other nodes and for `kafka-metadata-quorum`. Without TLS it must be a loopback address. Empty: kcoord runs alone."),
		address("quorum.advertise", "", func(c *Config) *string { return &c.Quorum.Advertise },
			"The address at which the other nodes reach the quorum port. Empty: the value of `quorum.listen`."),
		{
			Name: "quorum.bootstrap.servers", Allowed: "a comma-separated list of HOST:PORT, or empty", parse: parseBootstrapServers, form: addressList,
			Doc: "The quorum ports of some nodes. A node asks them for the leader when it is new, or when the voters have changed in its absence.",
		},
		{
			Name: "quorum.voters", Allowed: "a comma-separated list of ID@HOST:PORT without duplicates, or empty", parse: parseVoters, form: addressList,
			Doc: "All voters of a static quorum, as ID@HOST:PORT. Empty: the quorum is dynamic, so voters can be added and removed.",
		},
		boolean("quorum.auto.join.enable", false, func(c *Config) *bool { return &c.Quorum.AutoJoin },
			"The node makes itself a voter once it has caught up. It first removes a voter that has the same node id and another directory id, such as this node's entry from before its disk was replaced. After `kcoord quorum remove`, it stays an observer."),
		duration("quorum.fetch.timeout.ms", 300, 50, 600_000, func(c *Config) *time.Duration { return &c.Quorum.FetchTimeout },
			"How long a voter waits for a silent leader before an election can begin. After recent delays, it waits up to 3 s. A higher value tolerates slower networks and longer pauses, but failover takes longer."),
		duration("quorum.election.timeout.ms", 150, 10, 600_000, func(c *Config) *time.Duration { return &c.Quorum.ElectionTimeout },
			"The longest random delay before an election, and the shortest time between two elections."),
		duration("quorum.request.timeout.ms", 2_000, 10, maxInt32, func(c *Config) *time.Duration { return &c.Quorum.RequestTimeout },
			"How long a node waits for the response of another node, and how long the leader waits until a change of the voters is committed."),
		integer("quorum.snapshot.max.bytes.per.second", 64<<20, 1024, math.MaxInt, func(c *Config) *int { return &c.Quorum.SnapshotRate },
			"How fast a node sends snapshots to nodes that are new or far behind."),
		{
			Name: nodePrincipalsKey, Allowed: "a list of User:SUBJECT or URI:NAME, separated by semicolons, or empty", form: plainList, parse: parseNodePrincipals,
			Doc: "The subjects of the certificates that the nodes use on the quorum port, such as `User:CN=node1;User:CN=node2`. `URI:urn:kcoord:node` accepts each trusted certificate with that alternative name. If it is empty and authorization is on, only this node's own subject is accepted. If it is empty and authorization is off, every trusted certificate is accepted.",
		},
	}
}

const nodePrincipalsKey = "quorum.node.principals"

// commaBeforePrincipal matches a comma that separates two principals. Any other comma may be a part of a certificate's subject.
var commaBeforePrincipal = regexp.MustCompile(`,\s*(User:|URI:)`)

func parseNodePrincipals(c *Config, s string) error {
	c.Quorum.NodePrincipals = split(commaBeforePrincipal.ReplaceAllString(strings.TrimSuffix(s, ";"), ";$1"), ";")
	if slices.ContainsFunc(c.Quorum.NodePrincipals, func(p string) bool { return !strings.HasPrefix(p, "User:") && !strings.HasPrefix(p, "URI:") }) {
		return errValue
	}
	return nil
}

func parseBootstrapServers(c *Config, s string) error {
	if s == "" {
		return nil
	}
	for address := range strings.SplitSeq(s, ",") {
		if address = strings.TrimSpace(address); !isReachable(address) {
			return errValue
		}
		c.Quorum.BootstrapServers = append(c.Quorum.BootstrapServers, address)
	}
	return nil
}

func parseVoters(c *Config, s string) error {
	if s == "" {
		return nil
	}
	for entry := range strings.SplitSeq(s, ",") {
		v, err := ParseVoter(entry)
		if err != nil || slices.ContainsFunc(c.Quorum.Voters, func(other Voter) bool { return other.ID == v.ID || other.Address == v.Address }) {
			return errValue
		}
		c.Quorum.Voters = append(c.Quorum.Voters, v)
	}
	return nil
}

// check returns an error if the settings contradict each other.
func (q *Quorum) check() error {
	listen, _ := parseAddress(q.Listen)
	switch {
	case q.SSL.HasKeystore() != q.SSL.HasTruststore():
		return errors.New("config: mutual TLS needs quorum.ssl.keystore.location and quorum.ssl.truststore.location: set both")
	case q.Advertise != "" && !isReachable(q.Advertise):
		return fmt.Errorf("config: other nodes cannot connect to %s: set quorum.advertise to an address of this machine", q.Advertise)
	case q.Listen != "" && q.Advertise == "" && isWildcard(listen.Host):
		return fmt.Errorf("config: other nodes cannot connect to %s: set quorum.advertise to an address of this machine", q.Listen)
	case q.AutoJoin && len(q.Voters) > 0:
		return errors.New("config: a node cannot join a static quorum: remove quorum.auto.join.enable or quorum.voters")
	}
	return nil
}
