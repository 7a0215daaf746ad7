package check

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/account"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
)

// front is one listener of the sidecar. It stands in front of one listener of the brokers. The field brokers holds the address
// that each broker advertises for that listener.
type front struct {
	config.Listener
	brokers []kmsg.MetadataResponseBroker
}

// own returns the id of the broker that advertises the address of this sidecar's listener.
func (f front) own() (id int32, ok bool) {
	i := slices.IndexFunc(f.brokers, func(b kmsg.MetadataResponseBroker) bool { return addressOf(b) == advertisedBy(f.Listener) })
	if i < 0 {
		return 0, false
	}
	return f.brokers[i].NodeID, true
}

// survey holds the facts that show which brokers need a sidecar.
type survey struct {
	own      *broker // the broker behind this sidecar
	brokers  brokers // sorted by id; includes brokers that are down, if they have a replica
	topics   []internalTopic
	unlisted []int32 // see unlistedBrokers
	// topicsErr is the error of listing all topics, or nil. After an error, broker.hasUserPartitions is false.
	topicsErr error
}

// needsSidecar reports whether a broker has a replica of an internal topic. If a topic is missing or hidden, any broker may have
// or get one.
func (s *survey) needsSidecar(b *broker) bool {
	return b.hasInternalReplica || slices.ContainsFunc(s.topics, func(t internalTopic) bool { return t.replicas == nil })
}

var internalTopics = []string{sidecars.OffsetsTopic, sidecars.TransactionsTopic}

const bothTopics = sidecars.OffsetsTopic + " and " + sidecars.TransactionsTopic

type internalTopic struct {
	name     string
	replicas map[int32][]int32 // by partition; nil if the topic does not exist, or after an error
	err      error
}

type broker struct {
	id                 int32
	host               string            // empty if the broker is down
	awaitsSidecar      bool              // the broker sends its clients to the sidecar that is being checked, even if that does not run
	answer             answer            // who responds at the broker's advertised addresses
	settings           map[string]string // nil if they cannot be read
	hasInternalReplica bool
	hasUserPartitions  bool
}

func (b *broker) listeners() sidecars.Listeners { return sidecars.ListenersOf(b.settings) }

// Exactly one of these four functions is true for each broker. A data broker answers itself at its advertised address. A broker
// is silent if nothing answers there: either its sidecar does not run, or this machine cannot reach the address.

func hasSidecar(b *broker) bool   { return b.awaitsSidecar || b.answer.isKcoord() }
func isDataBroker(b *broker) bool { return !hasSidecar(b) && !isDown(b) && b.answer.err == nil }
func isSilent(b *broker) bool     { return !hasSidecar(b) && b.answer.err != nil }
func isDown(b *broker) bool       { return b.host == "" }

func lacksLeader(b *broker) bool        { return b.answer.lacksLeader }
func hasSettings(b *broker) bool        { return b.settings != nil }
func hasInternalReplica(b *broker) bool { return b.hasInternalReplica }
func hasUserPartitions(b *broker) bool  { return b.hasUserPartitions }

func compareIDs(a, b *broker) int { return cmp.Compare(a.id, b.id) }

type brokers []*broker

func (all brokers) any(holds func(*broker) bool) bool { return slices.ContainsFunc(all, holds) }

// where returns the brokers that satisfy a condition, or nil if there are none.
func (all brokers) where(holds func(*broker) bool) (found brokers) {
	for _, b := range all {
		if holds(b) {
			found = append(found, b)
		}
	}
	return found
}

func (all brokers) except(holds func(*broker) bool) brokers {
	return all.where(func(b *broker) bool { return !holds(b) })
}

func (all brokers) ids() (ids []int32) {
	for _, b := range all {
		ids = append(ids, b.id)
	}
	return ids
}

func (all brokers) String() string { return firstNames(numbers(all.ids())) }

func numbers(all []int32) (texts []string) {
	for _, n := range all {
		texts = append(texts, strconv.Itoa(int(n)))
	}
	return texts
}

// survey finds out which brokers have a sidecar. It returns nil if no broker advertises the address of this sidecar. It adds no
// findings.
func (c *checker) survey(ctx context.Context) *survey {
	s, byID := &survey{}, map[int32]*broker{}
	get := func(id int32) *broker {
		if byID[id] == nil {
			byID[id] = &broker{id: id}
		}
		return byID[id]
	}
	for _, f := range c.fronts {
		id, ok := f.own()
		if !ok {
			continue
		}
		s.own = cmp.Or(s.own, get(id))
		for i, a := range f.probeAll(ctx) {
			b := get(f.brokers[i].NodeID)
			// A broker may answer directly on one listener and have a sidecar on another. So keep an answer from kcoord,
			// whichever listener it came from. Otherwise prefer the account's listener, which this machine must be able to reach.
			if !b.answer.isKcoord() && (a.isKcoord() || b.host == "" || c.isAccountsListener(f.Listener)) {
				b.answer = a
			}
			b.host = f.brokers[i].Host
		}
	}
	if s.own == nil {
		return nil
	}
	s.own.awaitsSidecar = len(c.unmoved) < len(c.config.Listeners)
	live := slices.Sorted(maps.Keys(byID))
	c.readReplicas(s, get)
	s.brokers = slices.SortedFunc(maps.Values(byID), compareIDs)

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	configs, _ := c.admin.DescribeBrokerConfigs(ctx, live...) // after an error, configs lacks the brokers that failed
	for _, id := range live {
		if of, err := configs.On(strconv.Itoa(int(id)), nil); err == nil && of.Err == nil {
			byID[id].settings = valuesOf(of)
		}
	}
	return s
}

// probeAll finds out who responds at each broker's advertised address. The answers have the order of f.brokers.
func (f front) probeAll(ctx context.Context) []answer {
	answers := make([]answer, len(f.brokers))
	var probes sync.WaitGroup
	for i, b := range f.brokers {
		probes.Go(func() { answers[i] = probe(ctx, addressOf(b), account.ThroughSidecar(f.Upstream, f.Listener)) })
	}
	probes.Wait()
	return answers
}

// readReplicas records which brokers have replicas of internal topics and of user topics. It asks for the internal topics by
// name, because the list of all topics omits any topic that the account may not describe.
func (c *checker) readReplicas(s *survey, get func(id int32) *broker) {
	for _, name := range internalTopics {
		t := c.readInternalTopic(name)
		for _, replicas := range t.replicas {
			for _, id := range replicas {
				get(id).hasInternalReplica = true
			}
		}
		s.topics = append(s.topics, t)
	}
	m, err := c.metadata(nil)
	if err != nil {
		s.topicsErr = err
		return
	}
	s.unlisted = c.unlistedBrokers(m)
	for _, t := range m.Topics {
		if t.Topic == nil || slices.Contains(internalTopics, *t.Topic) {
			continue
		}
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				get(id).hasUserPartitions = true
			}
		}
	}
}

func (c *checker) readInternalTopic(name string) internalTopic {
	t := internalTopic{name: name}
	switch found, err := c.metadata([]kmsg.MetadataRequestTopic{{Topic: &name}}); {
	case err != nil:
		t.err = err
	case len(found.Topics) != 1:
		t.err = errors.New("the broker's metadata is incomplete")
	case found.Topics[0].ErrorCode == kerr.UnknownTopicOrPartition.Code:
	case len(found.Topics[0].Partitions) == 0:
		t.err = cmp.Or(kerr.ErrorForCode(found.Topics[0].ErrorCode), error(kerr.LeaderNotAvailable))
	default:
		t.replicas = map[int32][]int32{}
		for _, p := range found.Topics[0].Partitions {
			t.replicas[p.Partition] = p.Replicas
		}
	}
	return t
}

// metadata requests the Metadata of some topics, or of all topics if topics is nil. It uses a version from 4 to 6. Version 4 is
// the first that can turn off the auto-creation of topics, and version 6 is the first with LISTENER_NOT_FOUND.
func (c *checker) metadata(topics []kmsg.MetadataRequestTopic) (*kmsg.MetadataResponse, error) {
	version := min(max(cluster.MaxVersion(c.conn.Versions, kmsg.Metadata), 4), 6)
	resp, err := c.conn.Ask(&kmsg.MetadataRequest{Version: version, Topics: topics})
	if err != nil {
		return nil, err
	}
	return resp.(*kmsg.MetadataResponse), nil
}
