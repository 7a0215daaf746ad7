package health

import (
	"context"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/wait"
)

// handoverTime is the pause before the status is read again, if an election has interrupted the first attempt. It lets all nodes
// notice that the leader has resigned, so that the second attempt waits for the next leader.
const handoverTime = 250 * time.Millisecond

// Reader computes the status of a kcoord.
type Reader struct {
	API cli.API
	// AskNode returns the condition of the node whose quorum port has this address. If AskNode is nil, the status omits the
	// faults that only other nodes see.
	AskNode func(ctx context.Context, address string) (*adminpb.NodeCondition, error)
	// Hanging may be nil. The status then lacks hanging transactions.
	Hanging *HangingSearch
	// AwaitsFindings makes Read wait until kcoord has computed the findings of groups.
	AwaitsFindings bool
	// SkipsLists leaves out the parts that need a list of all groups or transactional ids.
	SkipsLists bool
}

// Read fails only if the node itself does not answer, or if ctx ends.
func (r Reader) Read(ctx context.Context) (*adminpb.DescribeStatusResponse, error) {
	a, err := r.ask(ctx)
	if err == nil && a.spansElection() && wait.Sleep(ctx, handoverTime) == nil {
		a, err = r.ask(ctx)
	}
	if err != nil {
		return nil, err
	}
	return statusOf(a, time.Now()), nil
}

// IsHealthy reports whether a status has neither problems nor unknown parts.
func IsHealthy(s *adminpb.DescribeStatusResponse) bool {
	return s != nil && len(s.GetAttention())+len(s.GetUnknown()) == 0
}
