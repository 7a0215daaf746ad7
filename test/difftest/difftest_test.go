//go:build kafka

package difftest

import (
	"flag"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var (
	kafka        = flag.String("kafka", "", "HOST:PORT of a real Kafka")
	kcoord       = flag.String("kcoord", "", "HOST:PORT of kcoord")
	count        = flag.Int("sequences", 500, "number of sequences")
	seed         = flag.Uint64("seed", uint64(time.Now().UnixNano()>>20), "seed of the first sequence")
	length       = flag.Int("length", 25, "number of ops in a sequence")
	repeats      = flag.Int("repeats", 3, "number of attempts to reproduce a difference; without success it counts as a timing effect")
	transactions = flag.Bool("transactions", false, "run only sequences of transactions")
	weird        = flag.Bool("weird", false, "use unusual strings")
)

func init() {
	flag.StringVar(&restartCommand, "restart", "", "shell command that kills kcoord with -9 and starts it again; sequences then run one at a time and test state that survives a restart")
}

func TestDifferences(t *testing.T) {
	if *kafka == "" || *kcoord == "" {
		t.Skip("needs -kafka and -kcoord")
	}
	ids := [2]map[string][16]byte{topics(t, *kafka), topics(t, *kcoord)}
	produceVersion = maxProduceVersion(t, *kcoord)
	t.Logf("seed %d", *seed)
	seeds := make(chan uint64)
	found := findings{kinds: map[string]int{}}
	var workers sync.WaitGroup
	parallel := 8
	if restartCommand != "" {
		parallel = 1
	}
	for range parallel {
		workers.Go(func() {
			for sd := range seeds {
				found.check(t, sd, ids)
			}
		})
	}
	for i := range *count {
		seeds <- *seed + uint64(i)
	}
	close(seeds)
	workers.Wait()
	t.Logf("%d sequences, %d of them without a verdict and with %d ops not run", *count, found.noVerdicts, found.left)
	for k, n := range found.kinds {
		t.Logf("%d times: %s", n, k)
	}
}

// findings counts differences by kind, so that each kind is printed only a few times.
type findings struct {
	mu    sync.Mutex
	kinds map[string]int

	noVerdicts, left int
}

const maxPrinted = 3

// noVerdict counts a sequence that ended early, and the ops that were not run.
func (f *findings) noVerdict(left int) {
	if left == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.noVerdicts++
	f.left += left
}

// check runs one sequence. After a difference it searches for the shortest sequence with the same difference.
func (f *findings) check(t *testing.T, seed uint64, ids [2]map[string][16]byte) {
	runs := 0
	run := func(ops []op) (diff string, s *sequence, at int) {
		s = newSequence(seed, runs, [2]string{*kafka, *kcoord}, ids, *weird)
		runs++
		diff, at = s.run(ops)
		return diff, s, at
	}
	ops := generate(seed, *length)
	diff, first, at := run(ops)
	if diff == "" {
		f.noVerdict(len(ops) - at)
		return
	}
	ops = ops[:at+1]
	again := ""
	// Run the ops again, because the difference may come from a slow machine or from the order of random ids.
	for n := 0; n < *repeats && again == ""; n++ {
		again, _, _ = run(ops)
	}
	if again == "" {
		t.Logf("seed %d: not reproduced: %s\n%s", seed, diff, strings.Join(first.log, "\n"))
		return
	}
	ops = shrink(ops, func(less []op) bool { d, _, _ := run(less); return d != "" && kind(d) == kind(again) })
	last, s, _ := run(ops)
	if last == "" {
		t.Logf("seed %d: not reproduced every time: %s\n%s", seed, again, strings.Join(s.log, "\n"))
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.kinds[kind(last)]++; f.kinds[kind(last)] <= maxPrinted {
		t.Errorf("seed %d:\n%s\n%s", seed, strings.Join(s.log, "\n"), last)
	}
}

// kind removes all numbers from a difference, so that similar differences are counted together.
func kind(diff string) string {
	if i := strings.Index(diff, ":"); i > 0 {
		diff = diff[i:]
	}
	return strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' {
			return -1
		}
		return r
	}, diff)
}

// topics creates the topics that ops commit offsets for, and returns their ids.
func topics(t *testing.T, addr string) map[string][16]byte {
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	create := func(topics map[string]int32) {
		c := kmsg.NewPtrCreateTopicsRequest()
		c.Version, c.TimeoutMillis = 7, 5000
		for name, n := range topics {
			ct := kmsg.NewCreateTopicsRequestTopic()
			ct.Topic, ct.NumPartitions, ct.ReplicationFactor = name, n, 1
			c.Topics = append(c.Topics, ct)
		}
		resp, err := roundTrip(nc, c, encode(c, 1, nil))
		if err != nil {
			t.Fatal(err)
		}
		for _, made := range resp.(*kmsg.CreateTopicsResponse).Topics {
			if made.ErrorCode != 0 && made.ErrorCode != kerr.TopicAlreadyExists.Code {
				t.Fatalf("%s: %v", made.Topic, kerr.ErrorForCode(made.ErrorCode))
			}
		}
	}
	create(map[string]int32{"dt-a": 4, "dt-b": 1})
	for _, kind := range []int8{0, 1} { // creates __consumer_offsets and __transaction_state
		await(t, "no coordinator", func() bool {
			f := kmsg.NewPtrFindCoordinatorRequest()
			f.Version, f.CoordinatorKey, f.CoordinatorType = 3, "g", kind
			resp, err := roundTrip(nc, f, encode(f, 2, nil))
			if err != nil {
				t.Fatal(err)
			}
			return resp.(*kmsg.FindCoordinatorResponse).ErrorCode == 0
		})
	}
	create(map[string]int32{"__consumer_offsets": 4}) // a broker behind kcoord may not have this topic
	await(t, "the transaction coordinator is not available", func() bool {
		d := kmsg.NewPtrDescribeTransactionsRequest()
		for i := range 50 { // so many that each partition has at least one of these ids
			d.TransactionalIDs = append(d.TransactionalIDs, fmt.Sprint("t", i))
		}
		resp, err := roundTrip(nc, d, encode(d, 2, nil))
		if err != nil {
			t.Fatal(err)
		}
		return !slices.ContainsFunc(resp.(*kmsg.DescribeTransactionsResponse).TransactionStates, func(s kmsg.DescribeTransactionsResponseTransactionState) bool {
			return s.ErrorCode != kerr.TransactionalIDNotFound.Code
		})
	})
	await(t, "no producer id", func() bool {
		i := kmsg.NewPtrInitProducerIDRequest()
		i.TransactionTimeoutMillis = 1000
		resp, err := roundTrip(nc, i, encode(i, 2, nil))
		if err != nil {
			t.Fatal(err)
		}
		return resp.(*kmsg.InitProducerIDResponse).ErrorCode == 0
	})
	ids := map[string][16]byte{}
	await(t, "the topics were not created", func() bool {
		m := kmsg.NewPtrMetadataRequest()
		m.Version = 12
		resp, err := roundTrip(nc, m, encode(m, 2, nil))
		if err != nil {
			t.Fatal(err)
		}
		for _, mt := range resp.(*kmsg.MetadataResponse).Topics {
			ids[*mt.Topic] = mt.TopicID
		}
		return ids["dt-b"] != [16]byte{} && ids["dt-a"] != [16]byte{} && ids["__consumer_offsets"] != [16]byte{}
	})
	return ids
}

// maxProduceVersion returns the highest version of Produce that a server supports.
func maxProduceVersion(t *testing.T, addr string) int16 {
	resp, err := askOnce(addr, kmsg.NewPtrApiVersionsRequest())
	if err != nil {
		t.Fatal(err)
	}
	keys := resp.(*kmsg.ApiVersionsResponse).ApiKeys
	return keys[slices.IndexFunc(keys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == 0 })].MaxVersion
}

func await(t *testing.T, failure string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal(failure)
		}
	}
}
