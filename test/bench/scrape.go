//go:build linux

package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// scrapedRecords is the number of records in each partition in the mode scrape.
const scrapedRecords = 500

// scrapes measures /metrics while the number of groups grows. All groups are an hour late in all partitions, which is
// the most work for kcoord.
func (b *bench) scrapes() {
	var servers []*server
	start := func(name, executable string) {
		s := kcoordServer(name, b.startKcoord(b.startUpstream(), 1, executable)) // at a shared broker, it would watch the other's groups
		b.fillPartitions(s)
		servers = append(servers, s)
	}
	if b.against != "" {
		start("other kcoord", b.against)
	}
	start("kcoord", "")
	results := comparisonOf(servers)
	defer results.print(b.out)
	var scrapers []*scraper
	for _, s := range servers {
		clients := b.newOffsetClients(s, b.connections, 0, b.partitions[0])
		b.scrapeOnce(s, clients) // the first scrape after a start has more work, which the mode capped measures
		scrapers = append(scrapers, &scraper{server: s, clients: clients})
	}
	for _, groups := range b.sizes {
		for _, s := range scrapers {
			s.clients.grow(groups)
			b.checkServer(s.server, s.clients.forAllGroups((*offsetClient).commitWithLag))
			s.afterReuse(func() { b.awaitAllLag(s.server, s.clients, scraped{}) })
		}
		for range b.repeats {
			for column, s := range scrapers {
				s.afterReuse(func() { b.measureScrape(results, column, s.server, s.clients) })
			}
		}
	}
}

// scraper keeps the scrapes of a server so far apart that each starts a computation of the lag.
type scraper struct {
	server  *server
	clients offsetClients
	next    time.Time
}

// afterReuse calls a function once kcoord no longer reuses the lag from the previous call.
func (s *scraper) afterReuse(scrape func()) {
	const reuseFactor = 9 // kcoord uses a result for this multiple of the time that it took
	time.Sleep(time.Until(s.next))
	began := time.Now()
	scrape()
	s.next = time.Now().Add(reuseFactor * time.Since(began))
}

func (b *bench) fillPartitions(s *server) {
	conn, batch := b.connect(s), newBatchAt(scrapedRecords, time.Now().Add(-time.Hour))
	for partition := range int32(b.partitions[0]) {
		req := &kmsg.ProduceRequest{
			Version: 9, Acks: 1, TimeoutMillis: 30_000,
			Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch}}}},
		}
		b.checkServer(s, send(conn, req, func(r *kmsg.ProduceResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode }))
	}
}

// commitWithLag commits offsets before the ends of the partitions, so that kcoord must find the ages of records.
func (c *offsetClient) commitWithLag(g *group) error {
	partitions := c.commitRequest.Topics[0].Partitions
	for i, p := range partitions {
		partitions[i].Offset = g.offset(0, p.Partition) % scrapedRecords
	}
	c.commitRequest.Group = g.name
	return c.committer.once(c.conn)
}

// measureScrape also counts the CPU time of a computation that outlasts its scrape. Such a scrape shows older lag.
func (b *bench) measureScrape(results *table, column int, s *server, clients offsetClients) {
	name, cpu := "Scrape, "+formatCount(clients.size())+" groups", b.cpuTime(s)
	got := b.scrapeOnce(s, clients)
	if got.lagAge > got.seconds {
		b.awaitIdle(s)
	}
	if got.withLag != clients.size() {
		b.t.Fatalf("%s: /metrics has the lag of %d of %d groups", s.name, got.withLag, clients.size())
	}
	results.add(name+" (s)", column, got.seconds)
	results.add(name+", CPU (s)", column, (b.cpuTime(s) - cpu).Seconds())
	results.add(name+", age of the lag (s)", column, got.lagAge)
	results.add(name+", uncompressed (MB)", column, float64(got.size)/1e6)
}

// scrape measures /metrics, beginning with the first request for the lag.
func (b *bench) scrape(results *table, column int, s *server, clients offsetClients) {
	record := func(label string) scraped {
		got := b.scrapeOnce(s, clients)
		results.add("`/metrics`, "+label+" (s)", column, got.seconds)
		results.add("Groups with their lag in "+label, column, float64(got.withLag))
		return got
	}
	began := time.Now()
	b.awaitAllLag(s, clients, record("the first scrape"))
	results.add("Until a scrape has all lag (s)", column, time.Since(began).Seconds())
	for range b.repeats {
		record("later scrapes")
	}
}

// awaitAllLag scrapes again until the latest scrape has the lag of all groups.
func (b *bench) awaitAllLag(s *server, clients offsetClients, latest scraped) {
	for began := time.Now(); latest.withLag < clients.size(); latest = b.scrapeOnce(s, clients) {
		if time.Since(began) > rawclient.ResponseTimeout {
			b.t.Fatalf("%s: /metrics has the lag of only %d of %d groups", s.name, latest.withLag, clients.size())
		}
	}
}

// scraped describes one response of /metrics.
type scraped struct {
	seconds float64
	lagAge  float64 // in seconds
	withLag int     // the number of groups
	size    int     // in bytes, uncompressed
}

func (b *bench) scrapeOnce(s *server, clients offsetClients) scraped {
	got, err := readMetrics(s.kcoord, clients.prefix())
	b.checkServer(s, err)
	return got
}

// readMetrics asks for the formats that Prometheus asks for. It does not keep the page, so that its own allocations do not
// count as kcoord's time.
func readMetrics(n *rig.Node, groupPrefix string) (got scraped, _ error) {
	req, err := http.NewRequest(http.MethodGet, "http://"+n.Settings["http"]+"/metrics", nil)
	if err != nil {
		return got, err
	}
	req.Header.Set("Accept", "application/openmetrics-text;version=1.0.0;q=0.5,application/openmetrics-text;version=0.0.1;q=0.4,text/plain;version=0.0.4;q=0.3,*/*;q=0.2")
	req.Header.Set("Accept-Encoding", "gzip")
	began := time.Now()
	resp, err := (&http.Client{Timeout: rawclient.ResponseTimeout}).Do(req)
	if err != nil {
		return got, err
	}
	defer resp.Body.Close()
	text, err := gzip.NewReader(resp.Body)
	if err != nil {
		return got, fmt.Errorf("/metrics has answered with %s: %w", resp.Status, err)
	}
	lines := bufio.NewScanner(text)
	lagPrefix, agePrefix := []byte(`kafka_consumergroup_lag_sum{consumergroup="`+groupPrefix), []byte("kcoord_lag_age_seconds ")
	for lines.Scan() {
		got.size += len(lines.Bytes()) + 1
		if bytes.HasPrefix(lines.Bytes(), lagPrefix) {
			got.withLag++
		} else if age, isAge := bytes.CutPrefix(lines.Bytes(), agePrefix); isAge {
			got.lagAge, err = strconv.ParseFloat(string(age), 64)
		}
	}
	got.seconds = time.Since(began).Seconds()
	return got, errors.Join(err, lines.Err())
}
