//go:build kafka

package survival

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// The applications in testdata use the same words.
const (
	inputTopic = "input"
	copyKind   = "copy"
)

type arguments struct {
	kind       string
	bootstrap  []string
	name, user string
}

// appsInGo has the applications by library. The tag "full" adds kafka-go.
var appsInGo = map[string]func(context.Context, arguments) error{"franz-go": runFranz, "sarama": runSarama}

// TestMain makes the test binary an application if the first argument names a library for Go.
func TestMain(m *testing.M) {
	if a := os.Args; len(a) == 6 && appsInGo[a[1]] != nil {
		err := appsInGo[a[1]](context.Background(), arguments{a[2], strings.Split(a[3], ","), a[4], a[5]})
		fmt.Println("fatal:", err)
		os.Exit(1)
	}
	rig.Main(m)
}

// copyOf returns the value that txnworker.Topic.Check expects for a record of the input.
func copyOf(partition int32, offset int64) []byte {
	return fmt.Appendf(nil, "%d:%d:", partition, offset)
}

// TestLibrdkafka asserts no times, so it needs no control.
func TestLibrdkafka(t *testing.T) {
	s := startWorkload(t, gateways, 1, "^librdkafka")
	for _, op := range []operation{transfer, killLeader, restartKcoord} {
		for name, r := range s.run(op) {
			if r.fate != survived {
				t.Errorf("%s: %s %s:\n%s", op.name, name, r, r.log)
			}
		}
	}
	s.checkOutputs()
}
