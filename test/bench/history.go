//go:build linux

package main

import (
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// history measures what the history costs, and how fast the page opens.
func (b *bench) history() {
	upstream := b.startUpstream()
	b.historyCommits(upstream)
	b.historyStart(upstream)
}

// historyCommits compares two kcoords that differ only in the history. Each is stopped during the other's turns, so that
// it is charged for as much background work as it would do under a steady load.
func (b *bench) historyCommits(upstream *rig.Broker) {
	start := func(name, enable string) *server {
		n := b.newKcoord(upstream)
		n.Settings["history.enable"], n.Settings["offsets.mirror.enable"] = enable, "false"
		n.Settings["history.sample.interval.ms"] = "20000" // so that even a short run has several rounds
		n.Start()
		n.AwaitReady()
		return &server{name: name, address: n.Address, processes: []process{n}, kcoord: n}
	}
	off, on := start("history off", "false"), start("history on", "true")
	off.bystander, on.bystander = on.kcoord, off.kcoord
	servers := []*server{off, on}
	results := comparisonOf(servers)
	short := *b // differences of a few percent need many short turns
	short.rounds, short.turn = 7*b.rounds, b.turn*2/5
	clients := map[*server]offsetClients{}
	for _, s := range servers {
		clients[s] = b.newOffsetClients(s, b.connections, 0, b.partitions[0])
	}
	for _, groups := range slices.Compact([]int{b.sizes[0], b.sizes[len(b.sizes)-1]}) {
		// Otherwise only the second server would fold its new groups during the rounds.
		b.check(each(servers, func(s *server) error {
			clients[s].grow(groups)
			return clients[s].fill()
		}))
		short.compare(results, servers, load{
			name: "Commit, " + formatCount(groups) + " groups", countsBackground: true,
			prepare: func(s *server) ([]operation, func() error) {
				return clients[s].operations((*offsetClient).commit), clients[s].verify
			},
		})
	}
	results.print(b.out)
	off.kcoord.Stop()
	b.openViews(on.kcoord, clients[on])
	on.kcoord.Stop()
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

// historyStart compares two kcoords whose groups have committed for two minutes and for -simulate.
func (b *bench) historyStart(upstream *rig.Broker) {
	var servers []*server
	results := &table{hasRatios: true, columns: []string{"new groups", fmt.Sprintf("after %.3g days", b.simulate.Hours()/24)}}
	for i, simulated := range []time.Duration{2 * time.Minute, b.simulate} {
		n := b.newKcoord(upstream)
		n.Start() // creates the data folder
		n.Stop()
		sizes := b.simulateHistory(n, simulated)
		for j, label := range []string{"Data folder (MB)", "Data folder, at most (MB)", "`kcoord_history_bytes` (MB)"} {
			results.add(label, i, sizes[j]/1e6)
		}
		servers = append(servers, &server{name: results.columns[i], address: n.Address, kill: n.Kill, launch: n.Start})
	}
	for range 3 * b.repeats {
		for i, s := range servers {
			began := b.relaunch(s)
			results.add("First response (s)", i, time.Since(began).Seconds())
			for group := range min(sampledGroups, b.groups) {
				rig.Retry(b.t, "a simulated offset", func() error {
					offset, err := s.address.Offset(fmt.Sprintf("simulated-%07d", group), topic)
					if err == nil && offset < 0 {
						err = errWrongOffset
					}
					return err
				})
			}
			results.add(fmt.Sprint(sampledGroups, " groups are served (s)"), i, time.Since(began).Seconds())
			s.kill()
		}
	}
	results.print(b.out)
}

// simulateHistory fills the log of a stopped kcoord. It runs a test, because only tests can fake the time of a whole
// coordinator.
func (b *bench) simulateHistory(n *rig.Node, simulated time.Duration) (sizes [3]float64) {
	out, err := exec.CommandContext(b.t.Context(), "go", "test", "github.com/kcoord/kcoord/coordinator/internal/extras/historystore",
		"-count=1", "-v", "-timeout=0", "-run=^TestSimulation$", "-args", "-simulate="+simulated.String(),
		fmt.Sprint("-groups=", b.groups), "-folder="+filepath.Join(n.Data(), "coordinator")).CombinedOutput()
	if _, result, _ := strings.Cut(string(out), "simulation: "); err == nil {
		_, err = fmt.Sscanf(result, "folder %f, peak %f, history %f", &sizes[0], &sizes[1], &sizes[2])
	}
	if err != nil {
		b.t.Fatalf("the simulation failed: %v\n%s", err, out)
	}
	return sizes
}
