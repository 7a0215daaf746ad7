//go:build kafka

package exactlyonce

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/txnworker"
)

const (
	workerGroup = "copy"
	inputTopic  = "input"
	outputTopic = "output"
)

// workerCommand makes the test binary a worker, so that faults can kill and pause it.
const workerCommand = "worker"

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == workerCommand {
		runFranzWorker(os.Args[2], os.Args[3], os.Args[4], os.Args[5], rig.Protocol(os.Args[6]))
	}
	rig.Main(m)
}

// runFranzWorker behaves like an application of test/helpers/apps with a seed. It never returns.
func runFranzWorker(bootstrap, id, seed, sideTopic string, p rig.Protocol) {
	number, _ := strconv.ParseUint(seed, 10, 64)
	random := rand.New(rand.NewPCG(number, 0))
	w := &txnworker.Worker{
		ID: id, Group: workerGroup, Input: inputTopic, Output: outputTopic, SideTopic: sideTopic, MaxRecords: 25,
		Options: p.Franz(
			kgo.SeedBrokers(strings.Split(bootstrap, ",")...), kgo.TransactionTimeout(8*time.Second), kgo.SessionTimeout(6*time.Second),
			kgo.ProduceRequestTimeout(3*time.Second), kgo.RequestTimeoutOverhead(3*time.Second),
			kgo.RecordDeliveryTimeout(8*time.Second), kgo.RetryTimeout(12*time.Second),
		),
		OnError: func(err error) { fmt.Println("error:", err) },
	}
	var reported int64
	w.WantsCommit = func() bool {
		for ; reported < w.Commits(); reported++ {
			fmt.Println("committed")
		}
		if random.IntN(10) == 0 {
			time.Sleep(time.Duration(random.IntN(1500)) * time.Millisecond)
		}
		return random.IntN(7) != 0
	}
	for { // the worker often leaves its group, which causes rebalances
		ctx, cancel := context.WithTimeout(context.Background(), time.Duration(8+random.IntN(25))*time.Second)
		w.Run(ctx)
		cancel()
	}
}
