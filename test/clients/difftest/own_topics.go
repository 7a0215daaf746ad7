//go:build kafka && full

package difftest

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// topicKinds are added in a quarter of the sequences, which create and delete topics of their own.
var topicKinds = []opKind{{"makeTopic", 8, 0, 0}, {"dropTopic", 8, 0, 0}, {"recreateTopic", 8, 0, 0}, {"growTopic", 4, 0, 0}}

var (
	behindKcoord = flag.Bool("behind", false, "also change topics directly at kcoord's broker")
	allTopics    = flag.Bool("topics", false, "create and delete topics in every sequence, not only in a quarter")
)

// changesTopics reports whether a sequence creates and deletes topics of its own.
func changesTopics(seed uint64) bool {
	return *allTopics || rand.New(rand.NewPCG(seed, 9)).IntN(4) == 0
}

const (
	ownTopics = 2
	// canaryGroups is the number of groups that show whether a topic's offsets were deleted. There are so many that each
	// partition of __consumer_offsets has at least one. Their names sort after those of all other groups.
	canaryGroups = 12
)

var targetNames = [2]string{"kafka", "kcoord"}

// ownTopic is a topic that only one sequence uses. A zero id means that it does not exist now.
type ownTopic struct {
	id         [16]byte
	partitions int32
}

func (s *sequence) ownName(i int) string { return fmt.Sprint(s.prefix, "t", i) }

func (s *sequence) canaryGroup(i int) string { return fmt.Sprint("~", s.prefix, "w", i) }

// ownTopic returns the name of one of the sequence's own topics.
func (d *draw) ownTopic() string { return d.s.ownName(d.IntN(ownTopics)) }

// ownID returns the id of one of the sequence's own topics, or sometimes the id of a deleted one.
func (d *draw) ownID() [16]byte {
	if n := len(d.t.past); n > 0 && d.IntN(4) == 0 {
		return d.t.past[d.IntN(n)]
	}
	return d.t.own[d.IntN(ownTopics)].id
}

// changeTopic creates, deletes or grows a topic of both targets, through kcoord or directly at its broker. It waits
// until the targets show the change.
func (s *sequence) changeTopic(at int, o op) error {
	r := rand.New(rand.NewPCG(o.seed, 11))
	which, direct := r.IntN(ownTopics), r.IntN(2) == 0 && *behindKcoord
	direct = direct && o.kind != "dropTopic" // differences.md: kcoord cannot tell such a deletion from a broker's mistake
	was := s.targets[0].own[which]
	there := was.partitions > 0
	partitions := int32(1 + r.IntN(3))
	switch {
	case there == (o.kind == "makeTopic"):
		return nil
	case o.kind == "dropTopic":
		partitions = 0
	case o.kind == "growTopic":
		partitions += was.partitions
	}
	s.log = append(s.log, fmt.Sprintf("%3d > %s t%d, directly at the broker: %t; %d partitions", at, o.kind, which, direct, partitions))
	for j := range s.targets {
		if err := s.changeAt(j, which, o.kind, partitions, direct); err != nil {
			return fmt.Errorf("%s: %w", targetNames[j], err)
		}
	}
	if s.consumers.enabled {
		time.Sleep(caughtUp)
	}
	return nil
}

// changeAt changes a topic of one target.
func (s *sequence) changeAt(j, which int, what string, partitions int32, direct bool) error {
	t, name := s.targets[j], s.ownName(which)
	was, addr := t.own[which], t.addr
	if direct && j == 1 {
		addr = sharedKcoord().broker.Direct
	}
	gone := was.partitions > 0 && what != "growTopic"
	if gone {
		t.ids[fmt.Sprint(name, "#", len(t.past))] = was.id
		t.past = append(t.past, was.id)
		if err := s.commitToCanaries(j, name, was.partitions, 1); err != nil {
			return err
		}
	}
	t.own[which] = ownTopic{partitions: partitions}
	if err := alter(addr, what, name, partitions); err != nil {
		return err
	}
	if err := s.awaitTopic(j, name, &t.own[which], gone, was.id); err != nil {
		return err
	}
	delete(t.ids, name)
	if partitions > 0 {
		t.ids[name] = t.own[which].id
	}
	switch {
	case !gone:
		return nil
	case partitions == 0 || direct:
		// kcoord must first notice the change itself. Until then it may store commits as offsets of the old topic.
		return s.awaitCanaries(j, name, was.partitions, -1)
	}
	if err := s.commitToCanaries(j, name, partitions, 2); err != nil { // these offsets belong to the new topic
		return err
	}
	return s.awaitCanaries(j, name, partitions, 2)
}

// alter sends the requests that create, delete, recreate or grow a topic.
func alter(addr rig.Address, what, name string, partitions int32) error {
	if what == "growTopic" {
		resp, err := rig.Ask[*kmsg.CreatePartitionsResponse](addr, &kmsg.CreatePartitionsRequest{
			Version: 3, TimeoutMillis: patienceMillis, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: partitions}},
		})
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if what != "makeTopic" {
		if err := deleteTopic(addr, name); err != nil || what == "dropTopic" {
			return err
		}
	}
	_, err := createTopic(addr, name, partitions)
	return err
}

func createTopic(addr rig.Address, name string, partitions int32) (id [16]byte, err error) {
	resp, err := rig.Ask[*kmsg.CreateTopicsResponse](addr, &kmsg.CreateTopicsRequest{
		Version: 7, TimeoutMillis: patienceMillis, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: partitions, ReplicationFactor: 1}},
	})
	if err != nil {
		return id, err
	}
	return resp.Topics[0].TopicID, kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

func deleteTopic(addr rig.Address, name string) error {
	resp, err := rig.Ask[*kmsg.DeleteTopicsResponse](addr, &kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: patienceMillis, TopicNames: []string{name}})
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

// awaitTopic waits until a broker shows the changed topic, and stores the topic's id.
func (s *sequence) awaitTopic(j int, name string, t *ownTopic, recreated bool, old [16]byte) error {
	m := kmsg.NewPtrMetadataRequest()
	m.Version, m.Topics = 12, []kmsg.MetadataRequestTopic{{Topic: &name}}
	return until("the broker does not show the changed topic", func() (bool, error) {
		resp, err := rig.Ask[*kmsg.MetadataResponse](s.targets[j].addr, m)
		if err != nil {
			return false, err
		}
		mt := resp.Topics[0]
		if t.partitions == 0 {
			return mt.ErrorCode == kerr.UnknownTopicOrPartition.Code, nil
		}
		if mt.ErrorCode != 0 || int32(len(mt.Partitions)) != t.partitions || recreated && mt.TopicID == old {
			return false, nil
		}
		for _, p := range mt.Partitions {
			if p.ErrorCode != 0 {
				return false, nil
			}
		}
		t.id = mt.TopicID
		return true, nil
	})
}

// commitToCanaries commits the same offset for each partition in each canary group, and retries until the commits
// succeed.
func (s *sequence) commitToCanaries(j int, topic string, partitions int32, offset int64) error {
	for i := range canaryGroups {
		c := kmsg.NewPtrOffsetCommitRequest()
		c.Version, c.Group, c.Generation = 8, s.canaryGroup(i), -1
		ct := kmsg.NewOffsetCommitRequestTopic()
		ct.Topic = topic
		for p := range partitions {
			ct.Partitions = append(ct.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: offset, LeaderEpoch: -1})
		}
		c.Topics = append(c.Topics, ct)
		err := until("commits do not succeed", func() (bool, error) {
			resp, err := rig.Ask[*kmsg.OffsetCommitResponse](s.targets[j].addr, c)
			if err != nil {
				return false, err
			}
			for _, p := range resp.Topics[0].Partitions {
				if p.ErrorCode != 0 {
					return false, nil
				}
			}
			return true, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitCanaries waits until all canary groups of a target have the given offset. -1 stands for no offset.
func (s *sequence) awaitCanaries(j int, topic string, partitions int32, offset int64) error {
	f := kmsg.NewPtrOffsetFetchRequest()
	f.Version = 8
	ft := kmsg.OffsetFetchRequestGroupTopic{Topic: topic}
	for p := range partitions {
		ft.Partitions = append(ft.Partitions, p)
	}
	for i := range canaryGroups {
		f.Groups = append(f.Groups, kmsg.OffsetFetchRequestGroup{Group: s.canaryGroup(i), MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{ft}})
	}
	same := 0
	return until(fmt.Sprintf("the offsets of a deleted topic do not become %d", offset), func() (bool, error) {
		resp, err := rig.Ask[*kmsg.OffsetFetchResponse](s.targets[j].addr, f)
		if err != nil {
			return false, err
		}
		same++
		for _, g := range resp.Groups {
			if g.ErrorCode != 0 {
				return false, nil
			}
			for _, p := range g.Topics[0].Partitions {
				if p.Offset != offset {
					same = 0
				}
			}
		}
		return same > 4, nil
	})
}
