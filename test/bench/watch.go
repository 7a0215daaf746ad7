//go:build linux

package main

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// watchedRate is the number of commits in a second while kcoord follows them.
const watchedRate = 10_000

// watch measures kcoord watch beside a Kafka whose clients commit directly. Filling the log warms Kafka up.
func (b *bench) watch() {
	broker := b.startKafka(b.t, 1)[0]
	kafka := kafkaServer(broker)
	clients := b.newOffsetClients(kafka, b.connections, b.sizes[len(b.sizes)-1], b.partitions[0])
	for b.offsetsLogMB(broker) < float64(b.segmentMB) {
		b.measure(kafka, clients.operations((*offsetClient).commit), func() { time.Sleep(b.turn) })
	}
	if clients[0].groups[len(clients[0].groups)-1].sent == 0 {
		b.checkServer(kafka, clients.fill())
	}
	results := &table{title: "Watch, " + formatCount(clients.size()) + " groups", columns: []string{"result"}}
	defer results.print(b.out)

	n := rig.NewWatch(broker, b.settings)
	watch := &server{name: "kcoord watch", processes: []process{n}, kcoord: n}
	results.add("Size of `__consumer_offsets` (MB)", 0, b.offsetsLogMB(broker))
	began := time.Now()
	n.Start()
	b.awaitFirstRead(n)
	results.add("First read (s)", 0, time.Since(began).Seconds())

	own, brokers := b.cpuTime(watch), b.cpuTime(kafka)
	load := b.measureAt(watchedRate, kafka, clients.operations((*offsetClient).commit), func() { time.Sleep(15 * time.Duration(b.rounds) * b.turn) })
	own, brokers = b.cpuTime(watch)-own, b.cpuTime(kafka)-brokers
	results.add("Commits per second", 0, load.rate)
	results.add("Kafka's CPU for a commit (µs)", 0, load.cpu)
	results.add("kcoord's CPU for a commit (µs)", 0, own.Seconds()*1e6/load.count)
	results.add("kcoord's share of Kafka's CPU", 0, own.Seconds()/max(brokers.Seconds(), 0.001))
	results.add("Peak memory until then (MiB)", 0, watch.peakMiB())

	for range b.repeats {
		began = time.Now()
		list, err := n.Admin("groups", "list")
		results.add("`kcoord groups list` (s)", 0, time.Since(began).Seconds())
		if listed := strings.Count("\n"+list, "\n"+clients.prefix()); err != nil || listed != clients.size() {
			b.t.Fatalf("the list has %d of %d groups: %v", listed, clients.size(), err)
		}
	}
	b.openViews(n, clients)
	results.add("Peak memory with the list and the page (MiB)", 0, watch.peakMiB())
}

func (b *bench) awaitFirstRead(n *rig.Node) {
	for began := time.Now(); !strings.Contains(n.Log(), "has read __consumer_offsets"); time.Sleep(20 * time.Millisecond) {
		if !n.Runs() || time.Since(began) > 10*time.Minute {
			b.t.Fatalf("the first read has not ended")
		}
	}
}

// openViews measures the views of the page.
func (b *bench) openViews(n *rig.Node, clients offsetClients) {
	results := &table{title: "View, " + formatCount(clients.size()) + " groups", columns: []string{"first (s)", "later (s)"}}
	id := clients[0].groups[0].name
	for _, view := range [][2]string{
		{"Now", "/?wait=true"}, {"Now, with a search", "/?wait=true&q=" + id[:len(id)-1]}, {"Group", "/group?wait=true&range=30d&id=" + id},
		{"Transactions", "/transactions?wait=true"}, {"Versions", "/versions?to=3.9"},
	} {
		url := "http://" + n.Settings["http"] + view[1]
		began := time.Now()
		rig.Retry(b.t, "a complete "+view[1], func() error { return getComplete(url) })
		results.add(view[0], 0, time.Since(began).Seconds())
		for range b.repeats {
			began = time.Now()
			b.check(getComplete(url))
			results.add(view[0], 1, time.Since(began).Seconds())
		}
	}
	results.print(b.out)
}

func getComplete(url string) error {
	resp, err := (&http.Client{Timeout: time.Minute}).Get(url)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && (resp.StatusCode != http.StatusOK || strings.Contains(string(body), "data-incomplete")) {
		err = fmt.Errorf("%s is incomplete: %s", url, resp.Status)
	}
	return err
}

func (b *bench) offsetsLogMB(broker *rig.Broker) (mb float64) {
	resp, err := rig.Ask[*kmsg.DescribeLogDirsResponse](broker.Direct, &kmsg.DescribeLogDirsRequest{Version: 2})
	if err != nil {
		b.check(fmt.Errorf("asking for the size of the log: %w", err))
	}
	for _, dir := range resp.Dirs {
		for _, t := range dir.Topics {
			for i := 0; t.Topic == "__consumer_offsets" && i < len(t.Partitions); i++ {
				mb += float64(t.Partitions[i].Size) / 1e6
			}
		}
	}
	return mb
}
