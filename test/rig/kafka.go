package rig

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/freeport"
	"github.com/kcoord/kcoord/test/lateproxy"
)

// kafka is the broker that the tests of a package share.
var kafka struct {
	inUse              sync.Mutex
	process            *exec.Cmd
	log                transcript
	direct, advertised string
}

// Kafka returns a real Apache Kafka, behind a proxy that can delay requests. The first call starts it. Tests use it one
// at a time, because their proxies listen on its advertised address. KAFKA_LIBS must name the folder of Kafka's jars.
func Kafka(t testing.TB) *Broker {
	t.Helper()
	kafka.inUse.Lock()
	t.Cleanup(kafka.inUse.Unlock)
	Check(t, startKafka())
	b := &Broker{Proxy: lateproxy.StartAt(t, kafka.advertised, kafka.direct), t: t, id: 1, direct: Address(kafka.direct), advertised: kafka.advertised}
	Retry(t, "Kafka to start", func() error {
		if _, err := Ask[*kmsg.ApiVersionsResponse](b.direct, kmsg.NewPtrApiVersionsRequest()); err != nil {
			return fmt.Errorf("%w; its log:\n%s", err, &kafka.log)
		}
		return nil
	})
	return b
}

const kafkaProperties = `process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://%[1]s,CONTROLLER://%[3]s
advertised.listeners=PLAINTEXT://%[2]s,CONTROLLER://%[3]s
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers=%[3]s
log.dirs=%[4]s/kafka
transaction.partition.verification.enable=false
`

var startKafka = sync.OnceValue(func() error {
	libs := os.Getenv("KAFKA_LIBS")
	if libs == "" {
		return errors.New("KAFKA_LIBS is not set: run scripts/kafka-test.sh")
	}
	java := func(args ...string) *exec.Cmd {
		// Java's optimizing compiler would take one of two cores.
		options := []string{"-cp", libs + "/*", "-Xmx1g", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"}
		cmd := exec.Command("java", append(options, args...)...)
		cmd.Stdout, cmd.Stderr = &kafka.log, &kafka.log
		return cmd
	}
	kafka.direct, kafka.advertised = freeport.Address(), freeport.Address()
	file := filepath.Join(sharedDir, "kafka.properties")
	if err := os.WriteFile(file, fmt.Appendf(nil, kafkaProperties, kafka.direct, kafka.advertised, freeport.Address(), sharedDir), 0o600); err != nil {
		return err
	}
	if err := java("kafka.tools.StorageTool", "format", "--standalone", "-t", "AAAAAAAAAAAAAAAAAAAAAQ", "-c", file).Run(); err != nil {
		return fmt.Errorf("formatting Kafka's folder: %w: %s", err, &kafka.log)
	}
	cmd := java("kafka.Kafka", file)
	endWithParent(cmd)
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("starting Kafka: %w", err)
	}
	kafka.process = cmd
	return nil
})

func stopKafka() {
	if kafka.process != nil {
		_ = kafka.process.Process.Kill() // it may already have exited
		_ = kafka.process.Wait()
	}
}
