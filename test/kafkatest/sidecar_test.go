//go:build kafka

package kafkatest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/internal/freeport"
	"github.com/kcoord/kcoord/internal/launch"
)

// TestMigration follows docs/sidecar.md: from a plain Kafka to Kafka with kcoord, and back. A consumer group reads
// records between the steps. After each change of coordinator it must continue from its committed offsets, and so read
// every record exactly once.
func TestMigration(t *testing.T) {
	b := newBroker(t)
	o := &operator{t: t, dir: t.TempDir()}
	o.build()
	front, adminAt, httpAt := freeport.Address(), freeport.Address(), freeport.Address()
	o.env = append(os.Environ(), "KCOORD_ADMIN="+adminAt)

	// Start with a plain Kafka and a group that reads from it.
	b.start(b.at)
	r := &reader{t: t, at: b.at}
	r.createTopic()
	r.produce(10)
	r.read(10)

	// 1. Check the setup.
	out := o.run(0, "check", "--upstream", b.at, "--listen", front, "--data", o.dir+"/data")
	o.expect(out, `(?m)^WARN  The broker does not advertise kcoord's address \(broker 1 at `+b.at+`\)`)
	o.expect(out, `(?m)^WARN  transaction.partition.verification.enable is true`)
	o.expect(out, `(?m)^OK    kcoord's account may read all topics, write transaction markers and get producer ids`)
	o.expect(out, `(?m)^OK    None of the broker's groups \(1\) has members`)

	// 2. Start kcoord next to the broker. No client uses it yet.
	kcoord := o.start("serve", "--listen", front, "--upstream", b.at, "--data", o.dir+"/data", "--properties", b.properties,
		"--admin", adminAt, "--http", httpAt)
	r.produce(5)
	r.read(5)

	// 3. Copy the offsets for the first time: first the plan, then the copy.
	o.expect(o.run(0, "offsets", "import", "--from", b.at), `Nothing was changed. To copy \d+ offsets? of 1 group, add --yes.`)
	o.expect(o.run(0, "offsets", "import", "--from", b.at, "--yes"), `Copied \d+ offsets? of 1 group.`)
	r.produce(5)
	r.read(5) // still with the broker's coordinator

	// 4. The consumers are stopped: copy the remaining offsets, and let the broker advertise kcoord's address.
	o.expect(o.run(0, "offsets", "import", "--from", b.at, "--yes"), `Copied \d+ offsets? of 1 group.`)
	b.stop()
	b.start(front, "transaction.partition.verification.enable=false")
	o.expect(o.run(0, "offsets", "import", "--from", b.at, "--yes"), `There is nothing to copy.`)
	out = o.run(0, "check", "--upstream", b.at, "--listen", front)
	o.expect(out, `OK    Broker 1 advertises kcoord's address`)
	o.expect(out, `OK    transaction.partition.verification.enable is false`)

	// 5. Clients continue with the address that they always had.
	r.produce(7)
	r.read(7)
	o.expect(o.run(0, "groups", "describe", group), `(?m)^`+group+`: Empty`)
	o.expect(b.tool(front, "--describe", "--group", group), group+` +records +0 `)
	o.expect(b.tool(b.at, "--list"), group)
	if n := o.committed(); n != 27 {
		t.Errorf("the committed offsets in kcoord add up to %d, not 27", n)
	}

	// Go back: return the offsets, let the broker advertise its own address, and stop kcoord.
	o.expect(o.run(0, "offsets", "export", "--to", b.at), `Nothing was changed. To copy \d+ offsets? of 1 group, add --yes.`)
	o.expect(o.run(0, "offsets", "export", "--to", b.at, "--yes"), `Copied \d+ offsets? of 1 group.`)
	b.stop()
	b.start(b.at)
	kcoord.stop()
	r.produce(3)
	r.read(3)
}

const group = "reading"

// reader produces records and consumes them with a group. Each call of read starts a new consumer, which joins the
// group, reads the new records, commits and leaves.
type reader struct {
	t    *testing.T
	at   string
	next int
	seen map[string]bool
}

func (r *reader) client(opts ...kgo.Opt) *kgo.Client {
	r.t.Helper()
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(r.at))...)
	if err != nil {
		r.t.Fatal(err)
	}
	return c
}

func (r *reader) createTopic() {
	r.t.Helper()
	c := r.client()
	defer c.Close()
	if _, err := kadm.NewClient(c).CreateTopic(r.t.Context(), 3, 1, nil, "records"); err != nil {
		r.t.Fatal(err)
	}
}

func (r *reader) produce(n int) {
	r.t.Helper()
	// The partitions take turns. Otherwise a partition could get no records, and the group would have no offset for it.
	c := r.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer c.Close()
	for range n {
		record := &kgo.Record{Topic: "records", Partition: int32(r.next % 3), Value: fmt.Append(nil, r.next)} //nolint:gosec // 0, 1 or 2
		if err := c.ProduceSync(r.t.Context(), record).FirstErr(); err != nil {
			r.t.Fatal(err)
		}
		r.next++
	}
}

func (r *reader) read(n int) {
	r.t.Helper()
	if r.seen == nil {
		r.seen = map[string]bool{}
	}
	c := r.client(kgo.ConsumerGroup(group), kgo.ConsumeTopics("records"), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
	for n > 0 {
		fetched := c.PollFetches(ctx)
		if err := fetched.Err0(); err != nil {
			r.t.Fatalf("%d records are missing: %v", n, err)
		}
		fetched.EachRecord(func(rec *kgo.Record) {
			n--
			if r.seen[string(rec.Value)] {
				r.t.Errorf("record %s is read twice", rec.Value)
			}
			r.seen[string(rec.Value)] = true
		})
	}
	if n < 0 {
		r.t.Errorf("%d records too many", -n)
	}
	if err := c.CommitUncommittedOffsets(ctx); err != nil {
		r.t.Fatal(err)
	}
	if err := c.LeaveGroupContext(ctx); err != nil {
		r.t.Fatal(err)
	}
	c.Close()
}

// operator runs kcoord's commands.
type operator struct {
	t   *testing.T
	dir string
	env []string

	// newSidecar sets these fields: the address of the admin API, kcoord's arguments, and the running kcoord.
	admin  string
	serve  []string
	kcoord *process
}

func (o *operator) exe() string { return filepath.Join(o.dir, "kcoord") }

func (o *operator) build() {
	o.t.Helper()
	if err := launch.Build(o.exe()); err != nil {
		o.t.Fatal(err)
	}
}

// run runs a command, checks its exit code, and returns its output.
func (o *operator) run(code int, args ...string) string {
	o.t.Helper()
	cmd := exec.Command(o.exe(), args...)
	cmd.Env = o.env
	out, err := cmd.CombinedOutput()
	got := 0
	if ee := (*exec.ExitError)(nil); errors.As(err, &ee) {
		got = ee.ExitCode()
	} else if err != nil {
		o.t.Fatal(err)
	}
	if got != code {
		o.t.Fatalf("kcoord %s: exit code %d\n%s", strings.Join(args, " "), got, out)
	}
	return string(out)
}

func (o *operator) expect(text, pattern string) {
	o.t.Helper()
	text = strings.ReplaceAll(text, "\n      ", " ") // join wrapped lines
	if !regexp.MustCompile(pattern).MatchString(text) {
		o.t.Errorf("%s is not in\n%s", pattern, text)
	}
}

// committed returns the sum of the group's offsets in kcoord.
func (o *operator) committed() (sum int) {
	o.t.Helper()
	var listed struct {
		Offsets []struct {
			Offset int
		}
	}
	if err := json.Unmarshal([]byte(o.run(0, "offsets", "list", group, "-o", "json")), &listed); err != nil {
		o.t.Fatal(err)
	}
	for _, p := range listed.Offsets {
		sum += p.Offset
	}
	return sum
}

// process is a running kcoord.
type process struct {
	*launch.Process
	t *testing.T
}

func (o *operator) start(args ...string) *process {
	o.t.Helper()
	var log strings.Builder
	p, err := launch.Start(o.t.Context(), exec.Command(o.exe(), args...), func(line []byte) { fmt.Fprintf(&log, "%s\n", line) })
	if err != nil {
		o.t.Fatalf("%v:\n%s", err, log.String())
	}
	o.t.Cleanup(p.Kill)
	return &process{p, o.t}
}

func (p *process) stop() {
	p.t.Helper()
	if err := p.Stop(time.Minute); err != nil {
		p.t.Error(err)
	}
}
