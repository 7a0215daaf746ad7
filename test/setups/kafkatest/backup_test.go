//go:build kafka && full

package kafkatest

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestNamesAfterRestore follows docs/operate/backup.md. Between the backup and the restore, groups and transactional ids are given
// back, taken and reset. The consumers run all the time.
func TestNamesAfterRestore(t *testing.T) {
	s, must := startSidecar(t), outputOf(t)
	topic, output := s.newTopic("records").Name, s.newTopic("output")
	name := func(suffix string) string { return "restore-" + suffix }
	expectOffset := func(at rig.Address, group string, want int64) {
		t.Helper()
		rig.Retry(t, "the offset of "+group, func() error {
			if got, err := at.Offset(name(group), topic); err != nil || got != want {
				return fmt.Errorf("it is %d, not %d: %w", got, want, err)
			}
			return nil
		})
	}
	commit := func(at rig.Address, group string, offset int64) {
		t.Helper()
		rig.Retry(t, "a commit", func() error { return at.Commit(name(group), topic, offset) })
		expectOffset(s.broker.Direct, group, offset)
	}
	move := func(kind, verb, id string) {
		t.Helper()
		args := []string{kind, verb, name(id), "--yes"}
		if kind == "txns" {
			args = append(args, "--now")
		}
		rig.Retry(t, verb, func() error { _, err := s.Admin(args...); return err })
	}
	transact := func(at rig.Address, id string) *kgo.Client {
		t.Helper()
		producer := at.Franz(t, kgo.TransactionalID(name(id)))
		begin(t, producer, output.Name, 0, id)
		end(t, producer, kgo.TryCommit)
		return producer
	}

	consumers := map[string]*steadyConsumer{"kept": nil, "returned": nil}
	for group := range consumers {
		consumers[group] = startSteadyConsumer(t, s.Address, name(group), s.newTopic(group).Name)
	}
	process := func() {
		t.Helper()
		for _, c := range consumers {
			c.process(6)
		}
	}
	process()
	commit(s.Address, "reset", 1000)
	commit(s.Address, "stopped", 100)
	commit(s.broker.Direct, "unknown", 1)
	transact(s.Address, "own")
	transact(s.Address, "returned")
	transact(s.broker.Direct, "taken")
	move("txns", "take", "taken")
	transact(s.Address, "taken")
	commit(s.Address, "bypassed", 200)
	commit(s.broker.Direct, "bypassed", 5000)
	file := filepath.Join(t.TempDir(), "backup")
	must(s.Admin("backup", "save", file))

	commit(s.Address, "reset", 100)
	move("groups", "give-back", "stopped")
	commit(s.Address, "stopped", 5000)
	move("groups", "take", "unknown")
	commit(s.Address, "unknown", 2)
	move("groups", "give-back", "returned")
	move("txns", "give-back", "returned")
	living := transact(s.Address, "returned")
	process()

	s.LoseDisk()
	rig.Expect(t, must(rig.Run(t, "backup", "restore", file, "--data", s.Data())), `restart transactional producers`, `Consumers may keep running`)
	s.Start()
	for group, want := range map[string]int64{"reset": 100, "stopped": 5000, "unknown": 2, "bypassed": 200} {
		var got int64
		rig.Retry(t, "an offset", func() (err error) { got, err = s.Offset(name(group), topic); return err })
		if got != want {
			t.Errorf("the first offset of the group %s is %d, not %d", group, got, want)
		}
	}
	process()
	rig.Await(t, "the end of the comparison", func() bool { return strings.Contains(s.Log(), "have been compared with the broker") })
	rig.Expect(t, must(s.Admin("groups", "list")), `(?m)^restore-kept +Stable .* kcoord\b`, `(?m)^restore-returned +Stable .* broker\b`)
	rig.Expect(t, must(s.Admin("txns", "list")), `(?m)^restore-own .* kcoord\b`, `(?m)^restore-taken .* kcoord\b`, `(?m)^restore-returned .* broker\b`)
	begin(t, living, output.Name, 0, "returned")
	end(t, living, kgo.TryCommit)
	transact(s.Address, "own")
	transact(s.Address, "taken")
	must(s.Admin("txns", "find-hanging"))
	expectCommitted(t, output, "own", "own", "returned", "returned", "returned", "taken", "taken", "taken")

	// The mirror goes on, and the restored offsets can be had back.
	rig.Expect(t, must(s.Admin("offsets", "undo", name("stopped"), "--yes")), `newer offsets after a restore`)
	expectOffset(s.broker.Direct, "stopped", 100)
	rig.Await(t, "the warning of the bypass", func() bool { return strings.Contains(s.Log(), "stopped the mirror") })
	for line := range strings.Lines(s.Log()) {
		if strings.Contains(line, "stopped the mirror") && !strings.Contains(line, name("bypassed")) {
			t.Errorf("another group counts as bypassed: %s", line)
		}
	}
}

// steadyConsumer polls and commits until the test ends. It may read records again.
type steadyConsumer struct {
	t        *testing.T
	client   *kgo.Client
	topic    string
	produced int

	mu        sync.Mutex
	committed map[int]bool // the values of the records
}

func startSteadyConsumer(t *testing.T, bootstrap rig.Address, group, topic string) *steadyConsumer {
	c := &steadyConsumer{t: t, topic: topic, committed: map[int]bool{}}
	c.client = bootstrap.Franz(t, kgo.ConsumerGroup(group), kgo.InstanceID("pod-0"), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.HeartbeatInterval(200*time.Millisecond), kgo.MetadataMinAge(100*time.Millisecond), kgo.FetchMaxWait(200*time.Millisecond))
	var polling sync.WaitGroup
	t.Cleanup(polling.Wait)
	polling.Go(func() {
		for ctx := t.Context(); ctx.Err() == nil; {
			records := c.client.PollFetches(ctx).Records()
			if len(records) == 0 || c.client.CommitRecords(ctx, records...) != nil {
				continue // the consumer has lost the partitions, and reads the records again
			}
			c.mu.Lock()
			for _, r := range records {
				n, _ := strconv.Atoi(string(r.Value))
				c.committed[n] = true
			}
			c.mu.Unlock()
		}
	})
	return c
}

// process produces some records, and waits until all records so far are committed.
func (c *steadyConsumer) process(count int) {
	c.t.Helper()
	produce(c.t, c.client, c.topic, c.produced, c.produced+count)
	c.produced += count
	rig.Await(c.t, "the records of "+c.topic, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return len(c.committed) == c.produced
	})
}
