package clienttest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

// Intervals and timeouts of the clients. Their defaults are made for real networks, and would make the tests slow.
const (
	retrySoon       = 20 * time.Millisecond
	heartbeat       = 50 * time.Millisecond
	session         = 10 * time.Second
	rebalance       = 10 * time.Second
	shortestSession = 6 * time.Second // the shortest session timeout that kcoord allows
)

func retryBackoff(int) time.Duration { return retrySoon }

// library is a client library that uses the protocol of one Kafka version.
type library struct {
	name  string
	join  func(testing.TB, *child, memberConfig) member
	admin func(testing.TB, *child) admin
	// static reports whether the library supports static members (KIP-345).
	static bool
	// protocol is empty for libraries that know only the classic protocol.
	protocol rig.Protocol
}

// memberConfig describes a consumer of a group.
type memberConfig struct {
	group, topic string
	client       string // client id
	instance     string // group.instance.id; empty for a dynamic member
	ledger       *ledger
}

// member is a running consumer that commits each record.
type member interface {
	// leave stops the consumer in the usual way of its library. A dynamic member leaves the group, a static member
	// stays in it.
	leave()
	// generation returns the generation of the latest assignment, or -1 if the library does not report it.
	generation() int32
}

// admin is a library's administrative API.
type admin interface {
	describe(group string) (description, error)
	list() ([]string, error)
	commit(group, topic string, offsets map[int32]int64, metadata string) error
	committed(group, topic string, partitions int32) (map[int32]int64, error)
	metadata(group, topic string, partition int32) (string, error)
	deleteOffset(group, topic string, partition int32) error
	deleteGroup(group string) error
}

// remover is an admin that can remove static members.
type remover interface {
	remove(group, instance string) error
}

// errNotYet is the error of a condition that is not true yet and needs no further explanation.
var errNotYet = errors.New("not yet")

type description struct {
	state   string
	members []described
}

type described struct {
	id, client, instance string
	partitions           map[string][]int32
	subscribed           []string
	userData             []byte
}

// libraries returns all tested libraries. Some are listed several times, with older versions of the protocol.
func libraries() []library {
	return append(append(franzLibraries(), saramaLibraries()...), kafkaGoLibrary())
}

func franzLibraries() []library {
	return []library{franz("kgo", ""), franz("kgo-3.0", "3.0"), franz("kgo-2.4", "2.4"), franz("kgo-1.0", "1.0"), franzWith(rig.Consumer)}
}

// repeatedLibraries returns the older versions of the protocol only with SLOW_TESTS.
func repeatedLibraries() []library { return slow.Pick(newestLibraries(), libraries()) }

// newestLibraries returns each library with its newest version of each protocol.
func newestLibraries() []library {
	return []library{franz("kgo", ""), franzWith(rig.Consumer), saramaLibrary("sarama", ""), kafkaGoLibrary()}
}

// bothProtocols returns franz-go with each protocol.
func bothProtocols() []library { return []library{franzWith(rig.Classic), franzWith(rig.Consumer)} }

// forEachLibrary runs a test with each library in parallel.
func forEachLibrary(t *testing.T, libraries []library, test func(*testing.T, library)) {
	for _, l := range libraries {
		t.Run(l.name, func(t *testing.T) {
			t.Parallel()
			test(t, l)
		})
	}
}

// checkBalanced returns an error unless the group is stable and exactly these clients share the topic's partitions
// evenly.
func (d description) checkBalanced(topic string, partitions int32, clients ...string) error {
	count, err := d.owned(topic, partitions)
	if err != nil {
		return err
	}
	if len(d.members) != len(clients) {
		return fmt.Errorf("%d members own partitions: %v", len(d.members), count)
	}
	for _, c := range clients {
		if n := count[c]; n < int(partitions)/len(clients) {
			return fmt.Errorf("%s owns %d partitions: %v", c, n, count)
		}
	}
	return nil
}

// owned returns the number of partitions that each client owns. It returns an error unless each partition has exactly
// one owner.
func (d description) owned(topic string, partitions int32) (count map[string]int, err error) {
	if d.state != "Stable" {
		return nil, fmt.Errorf("the group is %s", d.state)
	}
	owner := map[int32]string{}
	count = map[string]int{}
	for _, m := range d.members {
		for _, p := range m.partitions[topic] {
			if other := owner[p]; other != "" {
				return nil, fmt.Errorf("partition %d has two owners, %s and %s", p, other, m.client)
			}
			owner[p] = m.client
			count[m.client]++
		}
	}
	if len(owner) != int(partitions) {
		return nil, fmt.Errorf("%d members own %d partitions: %v", len(d.members), len(owner), count)
	}
	return count, nil
}
