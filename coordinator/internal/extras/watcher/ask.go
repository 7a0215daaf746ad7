package watcher

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/panics"
)

// answer is the state of a group, as its coordinator reports it.
type answer struct {
	offsets  []cluster.Offset
	presence *cluster.Presence // nil if it was not asked for
	err      error
}

// question tells ask which groups to look up. ask always fetches their offsets.
type question struct {
	ids       []string
	stability cluster.Stability
	// needsMembers reports whether ask must also describe the group ids[i], which has these offsets.
	needsMembers func(i int, offsets []cluster.Offset) bool
}

// isRefusal reports whether the brokers will give the same error for a group again.
func isRefusal(err error) bool {
	return errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.InvalidGroupID) || errors.Is(err, cluster.ErrUnsupported)
}

// ask returns an answer for each id in q.ids, in the same order. It combines the groups that have the same coordinator in shared
// requests. It does not retry.
func (w *Watcher) ask(ctx context.Context, q question) []answer {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	answers, byNode := make([]answer, len(q.ids)), map[int32][]int{}
	found, err := w.o.Brokers.Locate(ctx, entity.Group, q.ids)
	for i := range answers {
		switch {
		case err != nil:
			answers[i].err = err
		case found[i].ErrorCode != 0:
			answers[i].err = kerr.ErrorForCode(found[i].ErrorCode)
		default:
			byNode[found[i].NodeID] = append(byNode[found[i].NodeID], i)
		}
	}
	var requests errgroup.Group
	for node, indexes := range byNode {
		requests.Go(func() error {
			return panics.Try(func() error {
				q.askCoordinator(ctx, cluster.Broker(w.o.Brokers, node), indexes, answers)
				return nil
			})
		})
	}
	if err := requests.Wait(); err != nil {
		for i := range answers {
			answers[i].err = err
		}
	}
	return answers
}

// askCoordinator asks one coordinator about the groups q.ids[i], for each i in indexes. It stores each result in answers[i].
func (q question) askCoordinator(ctx context.Context, broker kmsg.Requestor, indexes []int, answers []answer) {
	var described []int
	fetched, _ := cluster.FetchOffsets(ctx, broker, q.idsAt(indexes), q.stability) // each entry of fetched carries its own error
	for n, i := range indexes {
		answers[i] = answer{offsets: fetched[n].Offsets, err: fetched[n].Err}
		if answers[i].err == nil && q.needsMembers(i, answers[i].offsets) {
			described = append(described, i)
		}
	}
	presences, _ := cluster.Presences(ctx, broker, q.idsAt(described), cluster.Query{Depth: cluster.AllMembers})
	for n, i := range described {
		answers[i].presence, answers[i].err = &presences[n], presences[n].Err
	}
}

func (q question) idsAt(indexes []int) []string {
	ids := make([]string, len(indexes))
	for n, i := range indexes {
		ids[n] = q.ids[i]
	}
	return ids
}

// asPolled converts an answer to the form that a poll of all groups returns. a.presence must not be nil.
func (a answer) asPolled(id string) *cluster.Group {
	g := &cluster.Group{Offsets: a.offsets, Description: a.presence.Description()}
	g.Group, g.GroupType = id, a.presence.Type
	if !a.presence.Exists() {
		g.GroupState = "Empty"
	}
	return g
}
