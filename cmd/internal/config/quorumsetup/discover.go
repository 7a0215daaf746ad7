package quorumsetup

import (
	"cmp"
	"context"
	"net"
	"regexp"
	"slices"
	"strconv"

	"github.com/kcoord/kcoord/api/controller"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/storage/quorum"
)

func ownAddress(c config.Config) string { return cmp.Or(c.Quorum.Advertise, c.Quorum.Listen) }

// ordinal matches the number at the end of a host's first label. An IP address has none.
var ordinal = regexp.MustCompile(`^[^.:]*[^.:\d](\d{1,9})(\.|$)`)

// NodeIDOfHost returns the number in this node's host name, as in kcoord-2.kcoord-nodes. It returns -1 if there is none.
func NodeIDOfHost(c config.Config) int32 {
	host, _, _ := net.SplitHostPort(ownAddress(c))
	m := ordinal.FindStringSubmatch(host)
	if m == nil {
		return -1
	}
	id, _ := strconv.Atoi(m[1])
	return int32(id)
}

// Discover returns the voters with which this node begins a new quorum in an empty data folder. It returns nil if the node must
// join a quorum instead. Only the first of the bootstrap servers may begin one, so that two nodes cannot begin separate quorums.
// On that node, Discover waits until another bootstrap server reports a quorum, or all of them report that they are empty.
func Discover(ctx context.Context, c config.Config, m datafolder.Membership, waiting func(error)) ([]datafolder.Voter, error) {
	c.Quorum.Advertise = ownAddress(c)
	switch position := slices.Index(c.Quorum.BootstrapServers, c.Quorum.Advertise); {
	case position < 0: // this node may be listed first under another name; if it waited to join, no node would begin the quorum
		return nil, usererror.Errorf("quorum.bootstrap.servers lacks the address of this node, %s: list all nodes, spelled as in their quorum.advertise", c.Quorum.Advertise)
	case position > 0:
		return nil, nil
	}
	port, err := dialingPort(c)
	if err != nil {
		return nil, err
	}
	defer func() { _ = port.Close() }()
	o, err := ReplicaOptions(c, &m, port)
	if err != nil {
		return nil, err
	}
	members, err := quorum.Discover(ctx, o, waiting)
	var voters []datafolder.Voter
	for _, member := range members {
		e, _ := member.Endpoint(controller.ListenerName)
		voters = append(voters, datafolder.Voter{NodeID: member.Node, Address: e.Address(), DirectoryID: member.Directory})
	}
	return voters, err
}
