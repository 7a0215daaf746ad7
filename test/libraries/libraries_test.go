//go:build kafka

package libraries

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

// runner runs a job with one library.
type runner func(ctx context.Context, j job) error

// runners installs the libraries, and returns their runners by name.
func runners(t *testing.T) map[string]runner {
	confluent, err := rig.Python(rig.ConfluentKafka)
	rig.Check(t, err)
	aiokafka, err := rig.Python("aiokafka==0.14.0")
	rig.Check(t, err)
	kafkajs, err := rig.NodeModules("kafkajs@2.2.4")
	rig.Check(t, err)
	return map[string]runner{
		"franz-go":        inGo(newFranz),
		"sarama":          inGo(newSarama),
		"confluent-kafka": inScript(confluent, "testdata/confluent_job.py"),
		"aiokafka":        inScript(aiokafka, "testdata/aiokafka_job.py"),
		"kafkajs":         inScript("node", "testdata/kafkajs_job.js", "NODE_PATH="+kafkajs),

		"franz-go-consumer":        inGo(newFranz),
		"confluent-kafka-consumer": inScript(confluent, "testdata/confluent_job.py"),
	}
}

// newJob returns the job for the runner of a name. The name's suffix selects the consumer protocol.
func newJob(name string, at rig.Address) job {
	j := job{address: string(at), name: name, protocol: rig.Classic}
	if strings.HasSuffix(name, "-consumer") {
		j.protocol = rig.Consumer
	}
	return j
}

func inGo(open func(job) (library, error)) runner {
	return func(ctx context.Context, j job) error {
		l, err := open(j)
		if err != nil {
			return err
		}
		defer l.close()
		return runSteps(ctx, l)
	}
}

func inScript(interpreter, script string, env ...string) runner {
	return func(ctx context.Context, j job) error {
		cmd := exec.CommandContext(ctx, interpreter, script, j.address, j.name, string(j.protocol))
		cmd.Env = append(cmd.Environ(), env...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%w:\n%s", err, out)
		}
		return nil
	}
}

// start runs a job in the background. The channel gets its result.
func (run runner) start(t *testing.T, j job) <-chan error {
	result := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		result <- run(ctx, j)
	}()
	return result
}

// runAll runs all jobs at once, because they mostly wait for rebalances.
func runAll(t *testing.T, libraries map[string]runner, at rig.Address) {
	results := map[string]<-chan error{}
	for name, run := range libraries {
		results[name] = run.start(t, newJob(name, at))
	}
	for name, result := range results {
		t.Run(name, func(t *testing.T) {
			rig.Check(t, <-result)
			newJob(name, at).protocol.AwaitGroup(t, at.Franz(t), name)
		})
	}
}

func TestGateway(t *testing.T) {
	libraries := runners(t)
	gateway := rig.NewGateway(rig.StartBrokers(t, 2, nil)[0], nil)
	gateway.Start()
	gateway.AwaitReady()
	runAll(t, libraries, gateway.Address)
}
