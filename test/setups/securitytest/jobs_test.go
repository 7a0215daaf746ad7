//go:build kafka

package securitytest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	succeeded        = "succeeded" // the result of a job without an error
	lastValue        = "last"
	outputPartitions = 3
)

// job is a small application. As a member of a group, it reads the input up to the record with lastValue. Without an
// output, it commits each record's offset. With an output, it runs a transaction for each record: it writes its own name
// to all partitions, and adds the offset.
type job struct {
	identity
	name                   string // also its group and its transactional id
	address, input, output string
	want                   string // a part of the expected result
	protocol               rig.Protocol
	pattern                string // optional; the job subscribes to this regular expression instead of the input
}

// runner runs jobs at the same time, and reports the result of each one.
type runner func(ctx context.Context, jobs []job, report func(j job, result string)) error

// library is a client library.
type library struct {
	name string
	run  runner
	// The library's errors. A library without transactionDenied has no transactions.
	groupDenied, transactionDenied, wrongPassword string
	hasConsumerProtocol                           bool
}

// workload runs jobs with and without rights, for each combination of library and identity.
type workload struct {
	*cluster
	libraries  []library
	identities []identity
	protocol   rig.Protocol
	pause      time.Duration // between the jobs' first and last record
	// hasCopies is true if the mirror copies consumer groups. Such copies look like groups of the brokers.
	hasCopies bool

	input, output string
	jobs          []job
}

// run returns an error if a job has a wrong result or a wrong offset. Other faults fail the test.
func (w *workload) run(t *testing.T, n *node) error {
	w.input, w.output = unique("input"), unique("output")
	w.createTopics(t, 1, w.input)
	w.createTopics(t, outputPartitions, w.output)
	w.produce(t, "first")

	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 3*waitLimit) // the jobs need much CPU
	defer cancel()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	for _, l := range w.libraries {
		if w.protocol == rig.Consumer && !l.hasConsumerProtocol {
			continue
		}
		jobs := w.plan(t, l, n.at)
		w.jobs = append(w.jobs, jobs...)
		running.Go(func() {
			err := l.run(ctx, jobs, func(j job, result string) {
				if !strings.Contains(result, j.want) {
					fail(fmt.Errorf("%s: got %q, want %q", j.name, result, j.want))
				}
			})
			if err != nil {
				fail(fmt.Errorf("%s: %w", l.name, err))
			}
		})
	}
	if err := w.awaitFirstCommits(ctx, t, n); err != nil {
		return err
	}
	w.checkPatterns(t, n)
	time.Sleep(w.pause)
	w.produce(t, lastValue)
	running.Wait()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err := w.checkOffsets(t, n); err != nil {
		return err
	}
	w.checkResults(t, n)
	return nil
}

func (w *workload) produce(t *testing.T, value string) {
	rig.Check(t, w.superUser.ProduceSync(testContext(t), &kgo.Record{Topic: w.input, Value: []byte(value)}).FirstErr())
}

// plan returns the jobs of a library. The user "none" may read the input, so that only the coordinator refuses its jobs.
func (w *workload) plan(t *testing.T, l library, at addresses) (jobs []job) {
	rights := []rig.Right{rig.OnTopic(w.input, kmsg.ACLOperationRead)}
	add := func(i identity, output, want string) {
		name := unique(fmt.Sprint(l.name, "-", i, "-", i.user))
		jobs = append(jobs, job{i, name, at[i.listener], w.input, output, want, cmp.Or(w.protocol, rig.Classic), ""})
		if i.user == "none" && i.mechanism != "PLAIN" { // these jobs get past FindCoordinator
			rights = append(rights, rig.OnGroup(name, kmsg.ACLOperationDescribe), rig.OnTransaction(name, kmsg.ACLOperationDescribe))
		}
	}
	for _, i := range w.identities {
		add(i, "", succeeded)
		add(i.as("none"), "", l.groupDenied)
		if l.transactionDenied != "" {
			add(i, w.output, succeeded)
			add(i.as("none"), w.output, l.transactionDenied)
		}
	}
	impostor := w.identities[0]
	impostor.password = "wrong"
	add(impostor, "", l.wrongPassword)
	if w.hasACLs {
		w.Grant(t, "none", rights...)
	}
	if w.hasACLs && w.protocol == rig.Consumer {
		// The expression also matches the output. The job must not get this topic, which its user may not describe.
		add(w.identities[0].as("limited"), "", succeeded)
		j := &jobs[len(jobs)-1]
		j.pattern = "^(" + w.input + "|" + w.output + ")$"
		w.Grant(t, "limited", rig.OnTopic(w.input, kmsg.ACLOperationRead), rig.OnGroup(j.name, kmsg.ACLOperationRead))
	}
	return jobs
}

// awaitFirstCommits waits until the jobs with rights have processed the first record, or until ctx ends.
func (w *workload) awaitFirstCommits(ctx context.Context, t *testing.T, n *node) error {
	reader := kadm.NewClient(w.identities[0].client(t, n.at))
	for {
		err := w.compareOffsets(ctx, reader, 1)
		if err == nil {
			return nil
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return errors.Join(context.Cause(ctx), err)
		}
	}
}

// checkPatterns checks that the running jobs with a regular expression were assigned only the input.
func (w *workload) checkPatterns(t *testing.T, n *node) {
	for _, j := range w.jobs {
		if j.pattern == "" {
			continue
		}
		groups, err := kadm.NewClient(w.identities[0].client(t, n.at)).DescribeConsumerGroups(testContext(t), j.name)
		described := groups[j.name]
		if topics := described.TargetPartitions().Topics(); err != nil || !slices.Equal(topics, []string{w.input}) {
			t.Errorf("%s was assigned %v: %v", j.name, topics, errors.Join(err, described.Err))
		}
	}
}

// checkOffsets returns an error unless the jobs with rights have committed both records. It retries failed requests.
func (w *workload) checkOffsets(t *testing.T, n *node) (err error) {
	reader := kadm.NewClient(w.identities[0].client(t, n.at))
	await(t, "the jobs' offsets", func(ctx context.Context) error {
		if err = w.compareOffsets(kadm.RequireStable(ctx), reader, 2); errors.Is(err, errWrongOffset) {
			return nil
		}
		return err
	})
	return err
}

var errWrongOffset = errors.New("wrong offset")

func (w *workload) compareOffsets(ctx context.Context, reader *kadm.Client, want int64) error {
	for _, j := range w.jobs {
		if j.want != succeeded {
			continue
		}
		offsets, err := reader.FetchOffsets(ctx, j.name)
		if err = errors.Join(err, offsets.Error()); err != nil {
			return fmt.Errorf("%s: %w", j.name, err)
		}
		if got := offsets[w.input][0].At; got != want {
			return fmt.Errorf("%s: %w: got %d, want %d", j.name, errWrongOffset, got, want)
		}
	}
	return nil
}

// checkResults checks the output, and that only kcoord knows the jobs, and only those with rights.
func (w *workload) checkResults(t *testing.T, n *node) {
	groups, transactions, atBrokers := n.ask(t, "groups", "list"), n.ask(t, "txns", "list", "--owner", "kcoord"), w.coordinatedByBrokers(t)
	records, reader := map[string]int{}, w.identities[0].client(t, n.at)
	for _, j := range w.jobs {
		isAllowed := j.want == succeeded
		hasWritten := isAllowed && j.output != ""
		if strings.Contains(groups, j.name) != isAllowed || strings.Contains(transactions, j.name) != hasWritten {
			t.Fatalf("kcoord's lists are wrong about %s:\n%s%s", j.name, groups, transactions)
		}
		if strings.Contains(atBrokers, j.name) && !w.hasCopies {
			t.Errorf("a broker coordinates %s", j.name)
		}
		if isAllowed {
			j.protocol.AwaitGroup(t, reader, j.name)
		}
		if hasWritten {
			records[j.name] = 2 * outputPartitions
		}
	}
	w.awaitCommitted(t, w.output, records)
}

// coordinatedByBrokers returns the groups and transactional ids of the brokers' own coordinators.
func (k *cluster) coordinatedByBrokers(t *testing.T) (names string) {
	await(t, "the brokers' groups and transactions", func(ctx context.Context) error {
		groups, err := k.admin.ListGroups(ctx)
		if err != nil {
			return err
		}
		// The mirror's copies have never had members, so they have no protocol type.
		maps.DeleteFunc(groups, func(_ string, g kadm.ListedGroup) bool { return g.ProtocolType == "" })
		transactions, err := k.admin.ListTransactions(ctx, nil, nil)
		names = fmt.Sprint(groups.Groups(), transactions.TransactionalIDs())
		return err
	})
	return names
}

// awaitCommitted reads committed records from the brokers, until it has seen each value as often as wanted.
func (k *cluster) awaitCommitted(t *testing.T, topic string, want map[string]int) {
	t.Helper()
	reader := withPlain.client(t, k.at, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	ctx, got := testContext(t), map[string]int{}
	for !maps.Equal(got, want) {
		if ctx.Err() != nil {
			t.Fatalf("the committed records are %v, want %v", got, want)
		}
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got[string(r.Value)]++ })
	}
}
