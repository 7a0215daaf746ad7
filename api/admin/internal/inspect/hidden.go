package admin

import (
	"context"
	"errors"
	"fmt"
	"regexp"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/cluster"
)

// The broker leaves groups and offsets out of its answers if the account may not describe them. The watcher has them from the log.

// checkNoHiddenGroups fails if the broker's list lacks watched groups because of a missing right. The pattern may be nil.
func (o owners) checkNoHiddenGroups(ctx context.Context, b cluster.Brokers, listed []*cluster.Group, pattern *regexp.Regexp) error {
	if !isWatching(o()) {
		return nil
	}
	if s := o().Watcher().Status(); len(listed) == 0 && s.Sampled != nil { // the polls check an empty list
		return s.Problem
	}
	isListed := make(map[string]bool, len(listed))
	for _, g := range listed {
		isListed[g.Group] = true
	}
	id, isFound := o().Watcher().FindAny(func(id string) bool { return !isListed[id] && (pattern == nil || pattern.MatchString(id)) })
	if !isFound {
		return nil
	}
	if _, err := cluster.DescribeGroup(ctx, b, id); !errors.Is(err, kerr.GroupAuthorizationFailed) { // it was just created or deleted
		return nil
	}
	return fmt.Errorf("kcoord's account may not describe some groups, such as %q: give it the right Describe on all groups", id)
}

// explainHiddenOffsets turns a description without offsets into an error, if they are hidden because of a missing right.
func (o owners) explainHiddenOffsets(ctx context.Context, d *adminpb.DescribedGroup) *adminpb.DescribedGroup {
	if d.ErrorCode != 0 || len(d.Offsets) > 0 || !isWatching(o()) {
		return d
	}
	watched := o().Watcher().Current(d.Group)
	if len(watched) == 0 || len(watched[0].Changes) == 0 {
		return d
	}
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	topic := watched[0].Changes[0].Topic
	if _, _, err := cluster.New(o.brokers()).Topic(ctx, topic); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		return d
	}
	d = undescribed(d.Group, kerr.TopicAuthorizationFailed)
	d.AtBroker, d.State = true, "Unknown"
	d.Error = validText(fmt.Sprintf("kcoord's account may not see its offsets: give it the right Describe on the topic %s", topic))
	return d
}
