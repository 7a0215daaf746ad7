package setup

import (
	"context"
	"errors"
	"slices"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/quorumsetup"
)

// joined describes how a new machine has joined an existing quorum, and which settings it has inherited.
type joined struct {
	IsVoter   bool              `json:"isVoter"`
	Inherited map[string]string `json:"inherited"`
}

// findQuorum asks the other machines for a running quorum, but only while the data folder is empty. Later runs use the recorded
// answer, and so derive the same settings.
func (p *Plan) findQuorum(ctx context.Context) error {
	defer func() { p.node.joined = p.record.Joined }()
	if p.isFormatted {
		return nil
	}
	q := config.Quorum{SSL: p.certificates, NodePrincipals: p.node.principals()}
	for _, host := range p.node.hosts {
		if host != p.node.host {
			q.BootstrapServers = append(q.BootstrapServers, p.node.address(host))
		}
	}
	running, err := p.machine.inquire(ctx, q, p.options.ClusterID)
	switch isAbsent := errors.Is(err, quorumsetup.ErrNoQuorum); {
	case isAbsent && !p.options.Join:
		p.record.Joined, p.record.MustMove = nil, p.wasAppended
		return nil
	case isAbsent:
		return refuse(brokersPage, "%w: name running machines in --nodes, open their quorum port, and use a certificate from their authority", err)
	case err != nil:
		return refuse(brokersPage, "%w", err)
	}
	// A new node becomes a voter if the quorum now has an even number of voters. One more voter then lets the quorum survive one
	// more failure.
	isVoter := slices.ContainsFunc(running.Voters, func(id int32) bool { return int(id) == p.broker.id }) || len(running.Voters)%2 == 0
	p.record.Joined, p.record.MustMove = &joined{IsVoter: isVoter, Inherited: running.Inherited}, true
	return nil
}
