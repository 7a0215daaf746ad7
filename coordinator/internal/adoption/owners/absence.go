package owners

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
)

const (
	// absentFor is how long the lookup reuses its conclusion that the brokers lack their internal topic. Checking is costly: the
	// list of all topics can be long, and brokers log each refusal to show their disks.
	absentFor = 10 * time.Second
	// probedPartitions is Kafka's default number of partitions of an internal topic.
	probedPartitions = 50
)

// confirmAbsence reports whether the internal topic is really missing when a Metadata response omits it. The response can
// mislead, because a broker with ZooKeeper lists no topics for a while after its start. If kcoord believed it, kcoord would treat
// the broker's groups as new, and their consumers would get no offsets.
//
// confirmAbsence looks for the topic on the brokers' disks. If the brokers do not show their disks, it believes the response only
// if they list some other topic.
func (l *lookup) confirmAbsence(ctx context.Context, live []int32) (bool, error) {
	if time.Now().Before(l.absentUntil) {
		return true, nil
	}
	topic := entity.Topic(l.kind)
	switch isStored, isKnown := findOnDisks(ctx, l.cluster, topic, live); {
	case isStored:
		return false, nil
	case isKnown:
		return true, nil
	}
	all, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, cluster.Broker(l.cluster, cluster.AnyBroker))
	if err != nil || len(all.Topics) == 0 {
		return false, err
	}
	for _, t := range all.Topics { // the broker may have learned of the internal topic just now
		if t.Topic != nil && *t.Topic == topic {
			return false, nil
		}
	}
	l.absentUntil = time.Now().Add(absentFor)
	return true, nil
}

// findOnDisks asks the live brokers whether they store a partition of a topic. isStored means that one of them does, and isKnown
// means that all have answered. The request needs the right Describe on the cluster, which kcoord's account need not have.
func findOnDisks(ctx context.Context, s cluster.Sender, topic string, live []int32) (isStored, isKnown bool) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	wanted := kmsg.DescribeLogDirsRequestTopic{Topic: topic}
	for p := range int32(probedPartitions) {
		wanted.Partitions = append(wanted.Partitions, p)
	}
	var hasFound, hasFailed atomic.Bool
	var asking sync.WaitGroup
	for _, node := range live {
		asking.Go(func() {
			req := &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{wanted}}
			resp, err := req.RequestWith(ctx, cluster.Broker(s, node))
			if errors.Is(err, cluster.ErrUnsupported) { // not a Kafka broker, so assume that it does not store the topic
				return
			}
			if err != nil || len(resp.Dirs) == 0 { // a broker that denies the request lists no log directories
				hasFailed.Store(true)
				return
			}
			for _, dir := range resp.Dirs {
				for _, t := range dir.Topics {
					if t.Topic == topic && len(t.Partitions) > 0 {
						hasFound.Store(true)
					}
				}
			}
		})
	}
	asking.Wait()
	return hasFound.Load(), !hasFailed.Load()
}
