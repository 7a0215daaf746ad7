// Package quorumsetup derives the options of a quorum's node from its settings and its data folder.
package quorumsetup

import (
	"cmp"
	"fmt"
	"net"
	"strconv"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/api/controller"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/storage/quorum"
)

// Check checks that the settings fit the data folder. m is nil if the folder is not formatted.
func Check(c config.Config, m *datafolder.Membership) error {
	q := c.Quorum
	wantsQuorum := q.Listen != "" || len(q.Voters) > 0 || len(q.BootstrapServers) > 0 || q.AutoJoin
	switch {
	case m == nil && wantsQuorum && datafolder.IsUsed(c.Data):
		return usererror.Errorf("the data folder %s is not formatted for a quorum: run kcoord storage format --standalone, which keeps its data, or remove the settings quorum.* to run alone", c.Data)
	case m == nil && wantsQuorum:
		return usererror.Errorf("the data folder %s is not formatted for a quorum: run kcoord storage format, or remove the settings quorum.* to run alone", c.Data)
	case m == nil:
		return nil
	case q.Listen == "":
		return usererror.Errorf("the data folder %s belongs to node %d of a quorum: set the address of its quorum port with --set quorum.listen=HOST:PORT", c.Data, m.NodeID)
	case q.NodeID >= 0 && q.NodeID != int(m.NodeID):
		return datafolder.OtherNodeError(c.Data, m.NodeID, q.NodeID)
	case m.Static && len(q.Voters) == 0:
		return usererror.Errorf("the data folder %s belongs to a static quorum: set quorum.voters", c.Data)
	case !m.Static && len(q.Voters) > 0:
		return usererror.Errorf("the data folder %s belongs to a dynamic quorum: replace quorum.voters with quorum.bootstrap.servers", c.Data)
	case !m.Static && !m.Standalone && len(m.InitialVoters) == 0 && len(q.BootstrapServers) == 0:
		return usererror.Errorf("node %d cannot find its quorum: set quorum.bootstrap.servers to the quorum ports of the voters", m.NodeID)
	}
	return nil
}

// PortOptions derives the options of the quorum port from the settings. If the port uses TLS, it calls open to load the stores.
func PortOptions(c config.Config, open func(ssl.Settings) (*ssl.Stores, error), log zerolog.Logger) (o controller.Options, err error) {
	o = controller.Options{
		Address: c.Quorum.Listen, Nodes: c.Quorum.NodePrincipals, Authorize: c.Authorize, AuthenticationTimeout: c.AuthenticationTimeout, Log: log,
	}
	if c.Quorum.SSL.HasKeystore() {
		o.TLS, err = open(c.Quorum.SSL)
	}
	return o, err
}

// ReplicaOptions returns those options of the replica that follow from the settings and from the format of the folder.
func ReplicaOptions(c config.Config, m *datafolder.Membership, port *controller.Port) (quorum.Options, error) {
	q := c.Quorum
	o := quorum.Options{
		ClusterID: m.ClusterID, Static: m.Static, Joins: m.Joins, Bootstrap: q.BootstrapServers, AutoJoin: q.AutoJoin,
		FetchTimeout: q.FetchTimeout, ElectionTimeout: q.ElectionTimeout, RequestTimeout: q.RequestTimeout,
		SnapshotBytesPerSecond: int64(q.SnapshotRate),
		Settings:               fmt.Sprintf("offsets.topic.num.partitions=%d transaction.state.log.num.partitions=%d", c.Shards, c.TxnShards),
		Dial:                   port.Dial,
	}
	// If quorum.advertise is empty, the node's address has the host from quorum.listen, because certificates contain host names.
	// Its port comes from the socket, because the port in quorum.listen may be 0.
	host, _, _ := net.SplitHostPort(q.Listen)
	_, number, _ := net.SplitHostPort(port.Addr().String())
	self := datafolder.Voter{NodeID: m.NodeID, DirectoryID: m.DirectoryID, Address: cmp.Or(q.Advertise, net.JoinHostPort(host, number))}
	voters := m.InitialVoters
	if m.Standalone {
		voters = append(voters, self)
	}
	for _, v := range q.Voters {
		voters = append(voters, datafolder.Voter{NodeID: v.ID, Address: v.Address})
	}
	for _, v := range voters {
		voter, err := memberOf(v)
		if err != nil {
			return o, err
		}
		o.Voters = append(o.Voters, voter)
	}
	var err error
	o.Self, err = memberOf(self)
	return o, err
}

func memberOf(v datafolder.Voter) (quorum.Member, error) {
	host, text, _ := net.SplitHostPort(v.Address)
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return quorum.Member{}, fmt.Errorf("the address %q of node %d: %w", v.Address, v.NodeID, err)
	}
	endpoint := quorum.Endpoint{Name: controller.ListenerName, Host: host, Port: uint16(port)}
	return quorum.Member{Node: v.NodeID, Directory: v.DirectoryID, Endpoints: []quorum.Endpoint{endpoint}}, nil
}
