//go:build kafka && full

package ecosystem

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestMoveInAndOut follows docs/coordinator/adoption.md while Kafka Streams and a source task of Connect run with exactly-once. They
// start before kcoord does, and go on after it has stopped. Nobody restarts them.
func TestMoveInAndOut(t *testing.T) {
	c := startCluster(t, "")
	c.kcoord.Stop()
	stopRelay := c.relayToBroker()
	apps := startApplications(c)
	stopRelay()
	c.kcoord.Start()
	apps.awaitProgress("kcoord's start")

	for _, verb := range []string{"take", "give-back"} { // only Streams survives --now
		c.move("txns", verb, "sum-.*", "--now")
		apps.awaitProgress("txns " + verb + " --now")
	}

	c.move("txns", "take", ".*")
	c.awaitEmptyList("txns", "broker")
	c.move("groups", "take", ".*")
	apps.awaitProgress("moving in")
	c.awaitEmptyList("groups", "broker")

	c.kcoord.Stop()
	c.kcoord.Settings["broker.groups"], c.kcoord.Settings["broker.transactional.ids"] = ".*", ".*"
	c.kcoord.Start()
	c.move("groups", "give-back", ".*")
	c.move("txns", "give-back", ".*")
	c.awaitEmptyList("groups", "kcoord")
	c.awaitEmptyList("txns", "kcoord")
	c.kcoord.Stop()
	c.relayToBroker()
	apps.awaitProgress("moving out")
	apps.finish()
}

// relayToBroker lets clients reach the broker itself at kcoord's address.
func (c *cluster) relayToBroker() (stop func()) {
	l, err := net.Listen("tcp", c.address)
	rig.Check(c.t, err)
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			broker, err := net.Dial("tcp", c.broker.Client.Address)
			if err != nil {
				client.Close()
				continue
			}
			hangUp := func() { client.Close(); broker.Close() }
			context.AfterFunc(ctx, hangUp)
			running.Go(func() { _, _ = io.Copy(client, broker); hangUp() })
			running.Go(func() { _, _ = io.Copy(broker, client); hangUp() })
		}
	})
	stop = func() { l.Close(); cancel(); running.Wait() }
	c.t.Cleanup(stop)
	return stop
}

// move repeats a command until it is not refused, because a group may be rebalancing.
func (c *cluster) move(args ...string) {
	c.t.Helper()
	rig.Retry(c.t, strings.Join(args, " "), func() error {
		out, err := c.kcoord.Admin(append(args, "--yes")...)
		c.t.Log(out)
		if err != nil {
			time.Sleep(time.Second)
		}
		return err
	})
}

func (c *cluster) awaitEmptyList(family, owner string) {
	c.t.Helper()
	rig.Retry(c.t, "the last of the "+family+" at "+owner, func() error {
		out, err := c.kcoord.Admin(family, "list", "--owner", owner)
		if err == nil && !strings.HasPrefix(out, "no ") {
			time.Sleep(time.Second)
			return errors.New(out)
		}
		return err
	})
}

// applications are an instance of testdata/Sum.java and a worker of Connect. Both get the same numbers all the time.
type applications struct {
	t           *testing.T
	worker      *rig.Process
	sums, lines *reader
	fed         atomic.Int64
	stopFeed    func()
}

func startApplications(c *cluster) *applications {
	t, dir := c.t, c.t.TempDir()
	classPath, err := rig.JavaClient(rig.KafkaVersion, "kafka-streams")
	rig.Check(t, err)
	for _, topic := range []string{"numbers", "sums", "lines"} {
		c.broker.CreateTopic(topic, 1, 1)
	}
	rig.Background(t, "Streams", rig.Java(t.Context(), classPath, "-Djava.io.tmpdir="+dir, "testdata/Sum.java", c.address, dir, "classic"))
	// The leader of the workers has a transactional id too. It writes each new session key, by default once an hour.
	worker, rest := startWorker(t, c, rig.Settings{"inter.worker.key.ttl.ms": "3000"})
	file, err := os.Create(filepath.Join(dir, "input"))
	rig.Check(t, err)
	rig.PutConnector(t, rest, "source", rig.Settings{"connector.class": "FileStreamSource", "file": file.Name(), "topic": "lines"})

	a := &applications{t: t, worker: worker, sums: c.newReader("sums"), lines: c.newReader("lines")}
	var isStopped atomic.Bool
	var feeding sync.WaitGroup
	feeding.Go(func() {
		defer file.Close()
		for ; !isStopped.Load(); time.Sleep(200 * time.Millisecond) {
			number := fmt.Sprint(a.fed.Load())
			_, err := fmt.Fprintln(file, number)
			if errors.Join(err, c.client.ProduceSync(t.Context(), &kgo.Record{Topic: "numbers", Key: []byte("key"), Value: []byte(number)}).FirstErr()) != nil {
				return // the applications then make no progress
			}
			a.fed.Add(1)
		}
	})
	a.stopFeed = func() { isStopped.Store(true); feeding.Wait() }
	t.Cleanup(a.stopFeed)
	a.awaitProgress("the start")
	return a
}

// awaitProgress waits until both applications have committed input that does not exist yet.
func (a *applications) awaitProgress(after string) {
	a.t.Helper()
	a.t.Log("waiting for progress after", after)
	goal := int(a.fed.Load()) + 5
	a.sums.await(goal)
	a.lines.await(goal)
}

// finish checks that each application has processed each number once.
func (a *applications) finish() {
	a.t.Helper()
	a.stopFeed()
	total := int(a.fed.Load())
	expectValues(a.t, "the topic of Connect", a.lines.await(total), numbers(0, total))
	var want []string
	var sums [8]int
	for n := range total {
		sums[n%len(sums)] += n
		want = append(want, fmt.Sprint(sums[n%len(sums)]))
	}
	expectValues(a.t, "the topic of Streams", a.sums.await(total), want)
	if strings.Contains(a.worker.Log(), "unrecoverable exception") {
		a.t.Error("a task of Connect has failed")
	}
}
