//go:build kafka && full

package difftest

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// resolved is the time for the targets to resolve a regular expression in the background.
	resolved = 40 * time.Millisecond
	// caughtUp is the time for Kafka's group coordinator to learn of a change that Metadata already shows.
	caughtUp = 150 * time.Millisecond
	// regexLimit is a little less than the 10 s after which the targets may resolve regular expressions again.
	regexLimit = 9 * time.Second
)

// describeConsumerGroups describes the sequence's groups at both targets.
func (s *sequence) describeConsumerGroups() (both [2]*kmsg.ConsumerGroupDescribeResponse, err error) {
	for j, t := range s.targets {
		resp, err := t.ask(&kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: []string{s.prefix + "g", s.prefix + "other"}})
		if err != nil {
			return both, err
		}
		both[j] = resp.(*kmsg.ConsumerGroupDescribeResponse)
		slices.SortFunc(both[j].Groups, func(a, b kmsg.ConsumerGroupDescribeResponseGroup) int { return cmp.Compare(a.Group, b.Group) })
	}
	return both, nil
}

// consumerDifference returns how the consumer groups of the targets differ after op i.
func (s *sequence) consumerDifference(i int) string {
	if s.consumers.regexes {
		time.Sleep(resolved)
	}
	for began := time.Now(); ; time.Sleep(resolved) {
		both, err := s.describeConsumerGroups()
		if err != nil {
			return err.Error()
		}
		kafka, kcoord := s.targets[0].render(answer{resp: both[0]}, s.prefix), s.targets[1].render(answer{resp: both[1]}, s.prefix)
		switch {
		case kafka == kcoord:
			return ""
		case s.tooLong() || s.assignedByChance():
			return inconclusive
		case !s.consumers.regexes || time.Since(began) > missing:
			return fmt.Sprintf("op %d: groups kafka  %s\n        kcoord %s", i, kafka, kcoord)
		}
	}
}

// assignedByChance reports whether the targets have different target assignments for a reason that clients cannot rely
// on. The range assignor sorts members by their ids, which may be random. Kafka's uniform assignor follows the order of
// hash maps, so only the sizes of the assignments must be equal. With different subscriptions, that order can
// change them by one.
func (s *sequence) assignedByChance() bool {
	if !s.consumers.enabled {
		return false
	}
	both, err := s.describeConsumerGroups()
	if err != nil || len(both[0].Groups) != len(both[1].Groups) {
		return false
	}
	for i := range both[0].Groups {
		var order, targets [2][]string
		var sizes [2][]int
		var totals [2]int
		for j, t := range s.targets {
			members := both[j].Groups[i].Members
			slices.SortFunc(members, func(a, b kmsg.ConsumerGroupDescribeResponseGroupMember) int {
				return cmp.Compare(a.MemberID, b.MemberID)
			})
			for _, m := range members {
				size := 0
				for _, topic := range m.TargetAssignment.TopicPartitions {
					size += len(topic.Partitions)
				}
				totals[j] += size
				order[j], sizes[j] = append(order[j], t.name(m.MemberID)), append(sizes[j], size)
				targets[j] = append(targets[j], t.name(m.MemberID)+describe(t, &m.TargetAssignment, s.prefix))
			}
			slices.Sort(sizes[j])
			slices.Sort(targets[j])
		}
		if len(order[0]) != len(order[1]) || slices.Equal(targets[0], targets[1]) {
			continue
		}
		isNear := totals[0] == totals[1] && slices.EqualFunc(sizes[0], sizes[1], func(a, b int) bool { return max(a-b, b-a) <= 1 })
		isAsEven := slices.Equal(sizes[0], sizes[1]) || isNear && !subscribeAlike(both[0].Groups[i].Members)
		if !slices.Equal(order[0], order[1]) || both[0].Groups[i].AssignorName == "uniform" && isAsEven {
			return true
		}
	}
	return false
}

func subscribeAlike(members []kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
	subscriptions := map[string]bool{}
	for _, m := range members {
		subscriptions[fmt.Sprint(slices.Sorted(slices.Values(m.SubscribedTopics)), *cmp.Or(m.SubscribedTopicRegex, new("")))] = true
	}
	return len(subscriptions) <= 1
}

// sortedAssignment sorts the topics and partitions in the assignment of a classic member. A consumer group of Kafka
// encodes them in the order of hash maps. Other bytes stay as they are.
func sortedAssignment(raw []byte) []byte {
	var a kmsg.ConsumerMemberAssignment
	if a.ReadFrom(raw) != nil || !bytes.Equal(a.AppendTo(nil), raw) {
		return raw
	}
	slices.SortFunc(a.Topics, func(x, y kmsg.ConsumerMemberAssignmentTopic) int { return cmp.Compare(x.Topic, y.Topic) })
	for _, t := range a.Topics {
		slices.Sort(t.Partitions)
	}
	return a.AppendTo(nil)
}
