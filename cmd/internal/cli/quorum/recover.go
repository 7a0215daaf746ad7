package quorum

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/datafolder/backup"
	"github.com/kcoord/kcoord/storage"
)

type recoverCommand struct {
	cli.FolderFlags
	cli.ChangeFlags
}

// recoveryPlan describes the surviving node from which a new quorum is made.
type recoveryPlan struct {
	NodeID          int32        `yaml:"node_id"`
	OldClusterID    string       `yaml:"old_cluster_id"`
	Voters          []int32      `yaml:"voters"`
	IsVoter         bool         `yaml:"voter"`
	LastTerm        storage.Term `yaml:"last_term"`
	LastEntry       uint64       `yaml:"last_entry"`
	Unconfirmed     uint64       `yaml:"unconfirmed_entries"`
	HasLostEntries  bool         `yaml:"lost_entries"`
	backup.Contents `yaml:",inline"`
	NewQuorum       *cli.NewQuorum `yaml:"new_quorum"` // nil unless the plan was carried out
}

// Run makes a stopped node the only voter of a new quorum.
func (r *recoverCommand) Run(ctx context.Context, a *cli.AdminFlags) (err error) {
	c, err := r.LoadWith(a.Config)
	if err != nil {
		return err
	}
	s, err := datafolder.StageSurvivor(c.Data)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	old, last := s.Membership, s.State.Last
	if id := c.Quorum.NodeID; id >= 0 && id != int(old.NodeID) {
		return datafolder.OtherNodeError(c.Data, old.NodeID, id)
	}
	if ctx.Err() != nil {
		return fmt.Errorf("nothing was changed: %w", context.Cause(ctx))
	}
	plan := recoveryPlan{
		NodeID: old.NodeID, OldClusterID: old.ClusterID, Voters: s.Voters, IsVoter: s.IsVoter, LastTerm: last.Term, LastEntry: last.Index,
		Unconfirmed: last.Index - min(s.State.Vote.Commit, last.Index), HasLostEntries: s.State.Vote.Recovering, Contents: s.Contents,
	}
	if err := a.PrintNote(plan.text()); err != nil {
		return err
	}
	ok, err := r.Confirm(ctx, a, "recover the quorum from this node")
	if err != nil {
		return err
	}
	if !ok {
		return cli.PrintResult(os.Stdout, a.Output, plan, "")
	}
	m, err := s.Commit()
	if err != nil {
		return err
	}
	plan.NewQuorum = cli.NewQuorumOf(m)
	return cli.PrintResult(os.Stdout, a.Output, plan, "\nRecovered. "+cli.NextSteps(m, old.Static || len(c.Quorum.Voters) > 0, cli.AfterStart))
}

func (p *recoveryPlan) text() string {
	text := fmt.Sprintf("The data folder of node %d contains:\n", p.NodeID) + cli.ContentsText(p.Contents) +
		cli.FactLine("Latest record", "%s", cli.UTCTime(p.LatestRecord)) + cli.FactLine("Quorum", "%s", p.OldClusterID)
	if p.LastEntry > 0 {
		text += cli.FactLine("Voters", "%s", strings.Trim(fmt.Sprint(p.Voters), "[]")) +
			cli.FactLine("Last entry", "term %d, index %d", p.LastTerm, p.LastEntry) +
			cli.FactLine("Unconfirmed", "%d (such entries are kept, because they may have been acknowledged)", p.Unconfirmed)
	}
	text += "May be missing: everything that other voters acknowledged after the latest record.\n"
	switch {
	case p.HasLostEntries:
		text += "This node had lost entries and has not caught up, so it may be far behind.\n"
	case p.LastEntry > 0 && !p.IsVoter:
		text += "This node was an observer. No commit waited for it, so it may be far behind.\n"
	}
	return text + "If several nodes survive, recover the one with the highest term, and then the highest index.\n" +
		"Transactional producers that are still running will be fenced.\n" + cli.NewQuorumWarning
}
