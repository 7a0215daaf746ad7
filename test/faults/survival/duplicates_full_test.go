//go:build kafka && full

package survival

import (
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	batchSize = 10
	// restarts is the number of stops, and also of returns.
	restarts = 6
	// chanceDuplicates is by how many batches two controls can differ.
	chanceDuplicates = 2
)

// TestDuplicates counts the batches that a producer without idempotence writes twice while gateways stop and return. In the
// control, brokers stop and return, and the preferred replicas lead again.
func TestDuplicates(t *testing.T) {
	var control int64
	t.Run("kafka", func(t *testing.T) { control = countDuplicates(t, kafkaAlone) })
	t.Run("gateways", func(t *testing.T) {
		if got := countDuplicates(t, gateways); got > control+chanceDuplicates {
			t.Errorf("%d batches are written twice, but only %d with Kafka alone", got, control)
		}
	})
}

func countDuplicates(t *testing.T, start layout) (batches int64) {
	s := &workload{t: t}
	start(s)
	s.direct = s.Broker().Direct.Franz(t)
	for i := range restarts {
		topic := fmt.Sprint("written-", i)
		s.CreateTopic(t, topic, partitions)
		w := startWriter(s, topic)
		if s.Kcoord == nil {
			s.Brokers[1+i%2].Stop()
		} else {
			s.Kcoord.Nodes[i%len(s.Kcoord.Nodes)].Stop()
		}
		w.refresh()
		s.repair()
		w.refresh()
		twice := (extraRecords(s, topic, w.stop()) + batchSize - 1) / batchSize
		s.logf("restart %d: %d batches twice", i, twice)
		batches += twice
	}
	return batches
}

// extraRecords returns by how many records a topic exceeds the delivered ones.
func extraRecords(s *workload, topic string, delivered int64) (extra int64) {
	rig.Retry(s.t, "the delivered records", func() error {
		ends, err := s.admin().ListEndOffsets(s.t.Context(), topic)
		if err != nil {
			return err
		}
		extra = -delivered
		ends.Each(func(o kadm.ListedOffset) { extra += o.Offset })
		if extra < 0 {
			return fmt.Errorf("%s lacks %d records", topic, -extra)
		}
		return ends.Error()
	})
	return extra
}

// writer runs testdata/librdkafka_writer.py.
type writer struct {
	*rig.Process
	t *testing.T
}

func startWriter(s *workload, topic string) writer {
	python, err := rig.Python(rig.ConfluentKafka)
	rig.Check(s.t, err)
	cmd := exec.Command(python, "-u", "testdata/librdkafka_writer.py", strings.Join(s.Bootstrap(), ","), topic, fmt.Sprint(batchSize))
	w := writer{rig.Background(s.t, "the writer", cmd), s.t}
	w.awaitMore("delivered", 0, 3)
	return w
}

func (w writer) count(word string) int { return strings.Count(w.Log(), "\n"+word) }

// awaitMore waits until the writer has printed some more lines with a word than before.
func (w writer) awaitMore(word string, before, more int) {
	rig.Await(w.t, "the writer to print "+word, func() bool { return w.count(word) >= before+more })
}

// refresh makes the writer learn the current addresses while it is busy.
func (w writer) refresh() {
	for range 3 { // a broker moves a little after its gateway is ready
		w.awaitMore("delivered", w.count("delivered"), 10)
		before := w.count("refreshed")
		rig.Check(w.t, w.Signal(syscall.SIGUSR1))
		w.awaitMore("refreshed", before, 1)
	}
	w.awaitMore("delivered", w.count("delivered"), 10)
}

// stop returns how many records the writer has delivered.
func (w writer) stop() (delivered int64) {
	rig.Check(w.t, w.Signal(syscall.SIGTERM))
	rig.Await(w.t, "the writer to exit", func() bool { return !w.Runs() })
	if _, total, _ := strings.Cut(w.Log(), "total "); !scan(total, "%d", &delivered) {
		w.t.Fatalf("the writer has failed:\n%s", w.Log())
	}
	return delivered
}
