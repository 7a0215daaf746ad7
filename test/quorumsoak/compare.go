//go:build linux

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/quantile"
	"github.com/kcoord/kcoord/internal/rawclient"
)

// contender is a coordinator in the comparison, with the results of its rounds.
type contender struct {
	name    string
	address func() string
	pids    []string

	rate, cpu, p50, p99 []float64 // commits per second, µs per commit, ms, ms
}

// compare loads three Kafka brokers, a quorum and single kcoords in turn.
func compare(ctx context.Context, p plan) error {
	kafka := p.broker
	// The kcoords have a broker of their own, so that they use none of Kafka's CPU time.
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(10, "cb-10"))
	if err != nil {
		return err
	}
	defer broker.Close()
	p.broker = broker.ListenAddrs()[0]
	c := newCluster(ctx, p, loopbackSubnet(p.dir), voterCount+2)
	defer c.close()
	c.await("three brokers", func() error { return createOffsetsTopic(kafka) })
	all := []*contender{{name: "Kafka, 3 brokers", address: func() string { return kafka }, pids: strings.Fields(p.brokerPIDs)}}
	c.run(c.loadCommand(kafka, p.duration)...)

	c.startQuorum()
	all = append(all, &contender{name: "kcoord, 3 nodes", address: func() string { return c.awaitHealthy().address(clientPort) }, pids: pids(c.voters...)})
	addSingle := func(name, binary string, n *node) {
		c.launch(n, binary)
		all = append(all, &contender{name: name, address: func() string { return n.address(clientPort) }, pids: pids(n)})
	}
	addSingle("kcoord alone", p.kcoord, c.nodes[voterCount])
	if p.before != "" {
		addSingle("earlier kcoord alone", p.before, c.nodes[voterCount+1])
	}
	for range p.rounds {
		for _, server := range all {
			c.measureCommits(server)
		}
	}
	if c.err() == nil {
		printComparison(all)
	}
	return c.err()
}

func pids(nodes ...*node) (all []string) {
	for _, n := range nodes {
		if n.process != nil {
			all = append(all, strconv.Itoa(n.process.PID()))
		}
	}
	return all
}

// createOffsetsTopic creates __consumer_offsets with Kafka's own settings, and with broker 1 as every leader.
func createOffsetsTopic(broker string) error {
	conn, err := rawclient.Dial(broker)
	if err != nil {
		return err
	}
	defer conn.Close()
	metadata, err := rawclient.Do(conn, &kmsg.MetadataRequest{Version: 9}, kmsg.NewPtrMetadataResponse())
	if err != nil || len(metadata.Brokers) < 3 {
		return cmp.Or(err, fmt.Errorf("%d brokers are up", len(metadata.Brokers)))
	}
	topic := kmsg.CreateTopicsRequestTopic{Topic: "__consumer_offsets", NumPartitions: -1, ReplicationFactor: -1}
	for name, value := range map[string]string{"cleanup.policy": "compact", "segment.bytes": "104857600", "min.insync.replicas": "2"} {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	for partition := range int32(50) {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: partition, Replicas: []int32{1, 2, 3}})
	}
	req := &kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: 50_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}}
	resp, err := rawclient.Do(conn, req, kmsg.NewPtrCreateTopicsResponse())
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

func (c *cluster) resultFile() string { return filepath.Join(c.dir, "coordbench.json") }

func (c *cluster) loadCommand(address string, d time.Duration) []string {
	return []string{
		c.coordbench, "commit", "-target", address, "-groups", "1000", "-partitions", "10", "-conns", "64", "-inflight", "1",
		"-warmup", "1s", "-duration", d.String(), "-repeats", "1", "-json", c.resultFile(),
	}
}

// measureCommits runs one round. coordbench knows the CPU time of only one process, so this function samples all
// processes in the middle of the round.
func (c *cluster) measureCommits(server *contender) {
	command := c.loadCommand(server.address(), 4*time.Second)
	var load sync.WaitGroup
	load.Go(func() { c.run(command...) })
	sleep(c.ctx, 1500*time.Millisecond)
	began, before := time.Now(), c.cpuSeconds(server.pids)
	sleep(c.ctx, 3400*time.Millisecond)
	cores := (c.cpuSeconds(server.pids) - before) / time.Since(began).Seconds()
	load.Wait()

	var result struct{ Repeats [1]map[string]float64 }
	text, err := os.ReadFile(c.resultFile())
	if !c.check(cmp.Or(err, json.Unmarshal(text, &result))) {
		return
	}
	round := result.Repeats[0]
	rate := round["requests_per_s"]
	logf("%s: %.0f commits/s with %.2f cores", server.name, rate, cores)
	server.rate, server.cpu = append(server.rate, rate), append(server.cpu, cores/rate*1e6)
	server.p50, server.p99 = append(server.p50, round["p50_ms"]), append(server.p99, round["p99_ms"])
}

func (c *cluster) cpuSeconds(pids []string) (sum float64) {
	for _, pid := range pids {
		stat, err := os.ReadFile("/proc/" + pid + "/stat")
		if !c.check(err) {
			return 0
		}
		for _, field := range strings.Fields(string(stat))[13:15] { // utime and stime, in ticks of 10 ms
			ticks, err := strconv.ParseFloat(field, 64)
			c.check(err)
			sum += ticks / 100
		}
	}
	return sum
}

func printComparison(all []*contender) {
	fmt.Println("| Medians | Commits/s | × Kafka | CPU per commit, all nodes | × Kafka | p50 | p99 |\n|---|---|---|---|---|---|---|")
	for _, s := range all {
		rate, cpu := quantile.Median(s.rate), quantile.Median(s.cpu)
		fmt.Printf("| %s | %.0f | %.2f | %.1f µs | %.2f | %.1f ms | %.1f ms |\n", s.name,
			rate, rate/quantile.Median(all[0].rate), cpu, cpu/quantile.Median(all[0].cpu), quantile.Median(s.p50), quantile.Median(s.p99))
	}
}
