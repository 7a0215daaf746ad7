package cli

import (
	"context"
	"slices"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

const (
	// maxTopics limits the number of topics for which FindReaders looks up the groups that read them.
	maxTopics = 1000
	// maxReaders limits the groups that FindReaders describes to find out whether a transaction blocks them.
	maxReaders = 25
)

// Transaction is an open transaction, as several messages of the admin API describe it.
type Transaction interface {
	GetTransactionalId() string
	GetProducerId() int64
	GetPartitions() []*adminpb.TopicPartitions
}

// Readers knows which groups read the topics of some transactions, and which transactions block these groups. Lag in a topic does
// not prove that a group is blocked: the group may lag in another partition, or read with read_uncommitted.
type Readers struct {
	survey   *adminpb.SurveyGroupsResponse
	blocking map[string][]*adminpb.BlockingTransaction // lacks a group if kcoord cannot tell whether it is blocked
}

// FindReaders looks up the groups that read the topics of some transactions.
func FindReaders(ctx context.Context, api API, txns []Transaction) (*Readers, error) {
	var topics []string
	for _, x := range txns {
		for _, p := range x.GetPartitions() {
			if len(topics) < maxTopics && !slices.Contains(topics, p.GetTopic()) {
				topics = append(topics, p.GetTopic())
			}
		}
	}
	r := &Readers{blocking: map[string][]*adminpb.BlockingTransaction{}}
	if len(topics) == 0 {
		return r, nil
	}
	var err error
	if r.survey, err = api.SurveyGroups(ctx, &adminpb.SurveyGroupsRequest{Limit: 1, Topics: topics}); err != nil {
		return nil, err
	}
	req := &adminpb.DescribeGroupsRequest{Broker: true, Offsets: true}
	for _, topic := range topics {
		for _, f := range r.survey.GetReaders()[topic].GetWorst() {
			if id := f.GetGroup().GetGroup(); len(req.Groups) < maxReaders && !slices.Contains(req.Groups, id) {
				req.Groups = append(req.Groups, id)
			}
		}
	}
	if len(req.Groups) == 0 {
		return r, nil
	}
	described, err := api.DescribeGroups(ctx, req)
	for _, g := range described.GetGroups() {
		isComplete := g.GetErrorCode() == 0 && g.GetBlockingUnknown()+g.GetEndsUnknown() == ""
		if len(g.GetBlocking()) > 0 || isComplete {
			r.blocking[g.GetGroup()] = g.GetBlocking()
		}
	}
	return r, err
}

// Blocked names the groups that a transaction blocks, if they read with read_committed.
type Blocked struct {
	Groups       []string
	HasUnchecked bool // some groups were not checked, so Groups may be incomplete
}

// BlockedBy returns the groups that a transaction blocks. A nil Readers has checked no group.
func (r *Readers) BlockedBy(x Transaction) (b Blocked) {
	if r == nil {
		return Blocked{HasUnchecked: len(x.GetPartitions()) > 0}
	}
	isSame := func(other *adminpb.BlockingTransaction) bool {
		return other.GetTransactionalId() == x.GetTransactionalId() && other.GetProducerId() == x.GetProducerId()
	}
	s := r.survey
	b.HasUnchecked = s.GetLagPending() || s.GetBrokerPending() || s.GetBrokerUnknown()+s.GetEndsUnknown()+s.GetOffsetsUnknown() != ""
	for _, p := range x.GetPartitions() {
		readers, checked := s.GetReaders()[p.GetTopic()], 0
		for _, f := range readers.GetWorst() {
			id := f.GetGroup().GetGroup()
			blockers, isKnown := r.blocking[id]
			if isKnown {
				checked++
			}
			if slices.ContainsFunc(blockers, isSame) {
				b.Groups = append(b.Groups, id)
			}
		}
		b.HasUnchecked = b.HasUnchecked || checked < int(readers.GetCount())
	}
	b.Groups = slices.Compact(slices.Sorted(slices.Values(b.Groups)))
	return b
}
