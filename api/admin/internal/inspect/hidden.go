package inspect

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/api/admin/internal/topicinfo"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// The broker leaves groups, transactional ids and offsets out of its answers if kcoord's account may not describe them. It
// reports no error.

// checkNoHiddenGroups fails if the broker has omitted groups from its list because kcoord's account may not describe them. It
// finds such groups by comparing the list with the data of the watcher, which follows the broker's groups. If pattern is not nil,
// it looks only for groups that match.
func (in *Inspector) checkNoHiddenGroups(ctx context.Context, b cluster.Brokers, listed []*cluster.Group, pattern *regexp.Regexp) error {
	if !IsWatching(in.Node()) {
		return nil
	}
	if s := in.Node().Watcher().Status(); len(listed) == 0 && s.Sampled != nil { // if the watcher polls the brokers, it has already checked whether ACLs cause an empty list
		return s.Problem
	}
	isListed := make(map[string]bool, len(listed))
	for _, g := range listed {
		isListed[g.Group] = true
	}
	id, isFound := in.Node().Watcher().FindAny(func(id string) bool { return !isListed[id] && (pattern == nil || pattern.MatchString(id)) })
	if !isFound {
		return nil
	}
	if _, err := cluster.DescribeGroup(ctx, b, id); !errors.Is(err, kerr.GroupAuthorizationFailed) { // not hidden, so the group was just created or deleted
		return nil
	}
	return fmt.Errorf("kcoord's account may not describe some groups, such as %q: give it the right Describe on all groups", id)
}

// CheckNoHiddenOffsets marks a group as failed if an ACL hides all its offsets from kcoord's account. The broker then reports no
// offsets. But kcoord also reads __consumer_offsets directly, and still sees the offsets there.
func (in *Inspector) CheckNoHiddenOffsets(ctx context.Context, g *Group) {
	b := in.Brokers()
	if b == nil || !g.IsAtBroker || g.Code != 0 || len(g.Offsets) > 0 || !IsWatching(in.Node()) {
		return
	}
	watched := in.Node().Watcher().Current(g.ID)
	if len(watched) == 0 || len(watched[0].Changes) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, topicinfo.Timeout)
	defer cancel()
	topic := watched[0].Changes[0].Topic
	if _, _, err := cluster.New(b).Topic(ctx, topic); errors.Is(err, kerr.TopicAuthorizationFailed) {
		g.fail(kerr.TopicAuthorizationFailed)
		g.Problem = "kcoord's account may not see its offsets: give it the right Describe on the topic " + topic
	}
}

// ErrHiddenTxns means that kcoord's account may not describe all transactional ids. Its text must contain the name of Kafka's
// error code, because the command kcoord txns take searches for it.
var ErrHiddenTxns = fmt.Errorf("kcoord's account may not see all transactional ids (%s): give it the right Describe on all transactional ids",
	kerr.TransactionalIDAuthorizationFailed.Message)

// CheckNoHiddenTxns tests whether kcoord's account may describe a transactional id that has no ACLs of its own. If not, it
// returns ErrHiddenTxns. The test is needed because the broker silently omits from its lists the ids that the account may not
// describe.
func CheckNoHiddenTxns(ctx context.Context, b cluster.Brokers) error {
	// Any broker can answer, because each one checks the right. Do not look up the id's coordinator, because a FindCoordinator
	// request would make Kafka create __transaction_state.
	id := rand.Text() + "-kcoord-check"
	found, err := cluster.LookUp(ctx, cluster.Broker(b, cluster.AnyBroker), entity.Txn, []string{id})
	if found[id].IsDenied() {
		return ErrHiddenTxns
	}
	return topicinfo.Explain(err)
}
