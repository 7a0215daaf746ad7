//go:build linux

package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// population is a kcoord with stored groups or transactional ids. It is one column of a table.
type population struct {
	*bench
	kind
	results *table
	column  int

	upstream  *rig.Broker
	server    *server
	clients   offsetClients
	lastWrite time.Time
}

// capped fails if kcoord's resident memory exceeds the cap. GOMEMLIMIT is a third lower, because it does not cover the
// program's code and pebble's memory.
func (b *bench) capped() {
	b.env = []string{fmt.Sprintf("GOMEMLIMIT=%dMiB", b.capMiB*2/3)}
	var tables []*table
	defer func() { // also after a failure, because the rows take minutes
		for _, results := range tables {
			results.print(b.out)
		}
	}()
	var all []*population
	measure := func(title string, k kind, sizes []int, partitions int, upstream func() *rig.Broker) {
		results := &table{title: title, hasRatios: true}
		tables = append(tables, results)
		for _, size := range sizes {
			results.columns = append(results.columns, formatCount(size))
		}
		for column, size := range sizes {
			p := &population{bench: b, kind: k, results: results, column: column, upstream: upstream()}
			p.fill(size, partitions)
			p.restart()
			p.inspect()
			p.failOver()
			all = append(all, p)
		}
	}
	measure("Stored groups", groupKind, b.storedGroups, b.cappedPartitions, b.startUpstream)
	kafka := rig.StartBrokers(b.t, 1, nil)[0] // kcoord dev would sync its disk for each producer id
	b.createTopic(kafka)
	measure("Transactional ids", idKind, b.storedIDs, 1, func() *rig.Broker { return kafka })
	for _, p := range all { // last, so that the retention time passes during the other steps
		p.expire()
	}
	b.check(errors.Join(b.checkCap(tables[0]), b.checkCap(tables[1])))
}

const peakPrefix = "Peak memory, "

func peakLabel(step string) string { return peakPrefix + step + " (MiB)" }

func (b *bench) checkCap(results *table) (err error) {
	for _, r := range results.rows {
		for column, peaks := range r.values {
			if strings.HasPrefix(r.label, peakPrefix) && slices.Max(peaks) > float64(b.capMiB) {
				err = errors.Join(err, fmt.Errorf("kcoord exceeds the cap of %d MiB: %s is %.0f with %s %s",
					b.capMiB, r.label, slices.Max(peaks), results.columns[column], strings.ToLower(results.title)))
			}
		}
	}
	return err
}

// add also shows the progress.
func (p *population) add(label string, value float64) {
	p.t.Logf("%s %s: %s: %s", p.results.columns[p.column], p.plural, label, formatNumber(value))
	p.results.add(label, p.column, value)
}

func (p *population) addTime(label string, began time.Time) {
	p.add(label+" (s)", time.Since(began).Seconds())
}

// fill uses more connections than a load, so that more writes share a sync.
func (p *population) fill(size, partitions int) {
	p.server = kcoordServer("kcoord", p.startKcoord(p.upstream, 1, ""))
	p.clients = p.newOffsetClients(p.server, min(4*p.connections, size), size, partitions)
	began := time.Now()
	p.checkServer(p.server, p.clients.forAllGroups(p.kind.create))
	p.addTime("Filling", began)
	p.add(peakLabel("filling"), p.server.peakMiB())
}

// restart kills kcoord during writes. After the last start it reads and verifies everything.
func (p *population) restart() {
	s := p.server
	var began time.Time
	for range p.repeats {
		p.killUnderLoad(s, p.clients.operations(p.write))
		began = p.relaunch(s)
		p.addTime("Start, first response", began)
		first := p.clients[:1]
		p.checkServer(s, first.reconnect(s))
		p.checkServer(s, first.operations(p.write)[0]())
		p.addTime("Start, first write", began)
		p.checkServer(s, p.clients.reconnect(s))
	}
	p.lastWrite = time.Now()
	p.checkServer(s, p.clients.forAllGroups(p.read))
	p.addTime("Start, all were read", began)
	p.add(peakLabel("start"), s.peakMiB())
}

// inspect restarts kcoord before it scrapes and before it lists, so that neither finds anything in memory.
func (p *population) inspect() {
	s := p.server
	afterStart := func(step string, measure func()) {
		s.kill()
		p.relaunch(s)
		s.kcoord.AwaitReady()
		measure()
		p.add(peakLabel(step), s.peakMiB())
	}
	if p.hasLag {
		afterStart("scraping", func() { p.scrape(p.results, p.column, s, p.clients) })
	}
	afterStart("listing", func() { p.bench.list(p.results, p.column, s, p.kind, p.clients) })
}

var clusterID = regexp.MustCompile(`(?m)^cluster.id=(.+)$`)

// failOver makes a quorum from a backup of the single node, which is faster than another filling.
func (p *population) failOver() {
	file := filepath.Join(p.t.TempDir(), "kcoord.backup")
	_, err := p.server.kcoord.Admin("backup", "save", file)
	p.check(err)
	p.server.kill()

	c := rig.QuorumOf(p.newKcoord(p.upstream), p.newKcoord(p.upstream), p.newKcoord(p.upstream))
	first, others := c.Nodes[0], c.Nodes[1:]
	rig.MustRun(p.t, first.WithSettings("backup", "restore", file)...)
	meta, err := os.ReadFile(filepath.Join(first.Data(), "meta.properties"))
	p.check(err)
	c.Nodes = []*rig.Node{first}
	c.Start()
	for _, n := range others {
		n.ClusterID = string(clusterID.FindSubmatch(meta)[1])
		c.Add(n)
	}
	peak := 0.0
	notePeak := func() {
		for _, n := range c.Nodes {
			peak = max(peak, memoryMiB(n, "VmHWM"))
		}
	}
	c.AwaitReplication()
	notePeak()
	p.useDefaultTimeout(c)
	for range p.repeats {
		p.add("Failover (s)", p.replaceLeader(c, p.clients, p.write, func(leader *rig.Node) { notePeak(); leader.Kill() }).Seconds())
	}
	p.add("Quorum, interrupted reads", float64(p.verifyAtLeader(c, p.clients, p.read)))
	notePeak()
	p.add(peakLabel("a node of the quorum"), peak)
	c.Kill()
}

// expire starts the single node when everything is older than the retention time. Times count from the launch.
func (p *population) expire() {
	s := p.server
	maps.Copy(s.kcoord.Settings, p.shortRetention)
	s.kcoord.Settings["metrics.group.lag"] = "off" // otherwise the scrapes would cost more than the expiry
	time.Sleep(time.Until(p.lastWrite.Add(time.Minute)))
	began := p.relaunch(s)
	for expired := 0.0; int(expired) < p.clients.size(); {
		before := expired
		rig.Await(p.t, fmt.Sprintf("more than %.0f expired %s", before, p.plural), func() bool {
			time.Sleep(max(backoff, time.Since(began)/20)) // few scrapes, and an error of at most 5 %
			metrics, err := s.kcoord.Metrics()
			p.checkServer(s, err)
			_, rest, _ := strings.Cut(metrics, "\n"+p.expiredMetric+" ")
			_, _ = fmt.Sscan(rest, &expired) // the metric is missing while kcoord starts
			return expired > before
		})
	}
	p.addTime("Expiry", began)
	p.add("Expiry, CPU (s)", p.cpuTime(s).Seconds())
	p.add(peakLabel("expiry"), s.peakMiB())
	s.kcoord.AwaitReady()
	left, err := s.kcoord.Admin(p.command, "list", "--owner=kcoord") // the broker may still have the mirror's copies
	p.checkServer(s, err)
	if count := strings.Count("\n"+left, "\n"+p.clients.prefix()); count > 0 { // a warning may name one of the broker's copies
		p.t.Fatalf("%d expired %s are still listed", count, p.plural)
	}
	s.kill()
}
