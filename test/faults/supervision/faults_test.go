//go:build linux && kafka && full

package supervision

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// supervisor runs the broker and the sidecar of a host.
type supervisor interface {
	signalSidecar(syscall.Signal)
	brokerRuns() bool
	// starts changes whenever the broker or the sidecar starts.
	starts() string
	// lastCheck changes whenever the sidecar passes a check of its liveness.
	lastCheck() string
	powerOff()
}

// trial injects faults into the first host, the victim.
type trial struct {
	*deployment
	supervisors []supervisor
	groups      []*group
	firstStarts []string
}

// newTrial waits for the first start of the hosts, places the internal topics, and starts the groups.
func newTrial(s *deployment, supervisors []supervisor) *trial {
	r := &trial{deployment: s, supervisors: supervisors}
	for i, h := range s.hosts {
		r.awaitReady(h)
		r.firstStarts = append(r.firstStarts, supervisors[i].starts())
	}
	rig.Await(s.t, "all brokers to register", func() bool {
		resp, _ := rig.Ask[*kmsg.MetadataResponse](s.Data[0].Direct, &kmsg.MetadataRequest{Version: 7})
		return len(resp.Brokers) == 1+len(s.hosts)
	})
	s.PlaceTopics()
	r.groups = s.startGroups()
	return r
}

// failSidecar runs the faults that need no operator.
func (r *trial) failSidecar() {
	victim, config := r.supervisors[0], r.hosts[0].configFile
	r.step("the sidecar crashes", func() { victim.signalSidecar(syscall.SIGKILL) })
	r.step("the sidecar hangs", func() { victim.signalSidecar(syscall.SIGSTOP) })
	r.step("the sidecar cannot start again", func() {
		rig.Check(r.t, os.Rename(config, config+".away"))
		victim.signalSidecar(syscall.SIGKILL)
		r.awaitCommits()
		rig.Await(r.t, "the broker to stop", func() bool { return !victim.brokerRuns() })
		rig.Check(r.t, os.Rename(config+".away", config))
	})
	r.step("the sidecar is cut off from its quorum", func() {
		keystore, truststore := r.config["quorum.ssl.keystore.location"], r.config["quorum.ssl.truststore.location"]
		untrusted := ssltest.NewCA(r.t, "untrusted")
		wrongKeystore := untrusted.Issue(r.t, "node").Keystore
		write(r.t, config, strings.NewReplacer(keystore, wrongKeystore, truststore, untrusted.Truststore).Replace(read(r.t, config)))
		victim.signalSidecar(syscall.SIGKILL)
		r.awaitCommits()
		rig.Await(r.t, "the broker to stop", func() bool { return !victim.brokerRuns() })
		rig.Await(r.t, "the sidecar to run, but not to be alive", func() bool {
			address := r.hosts[0].addresses["9095"]
			return get(address, "/metrics", time.Minute) == nil && get(address, "/livez", time.Minute) != nil
		})
		write(r.t, wrongKeystore, read(r.t, keystore))
		write(r.t, untrusted.Truststore, read(r.t, truststore))
	})
}

// step injects a fault, waits until the groups commit and the victim is back, and logs the pause.
func (r *trial) step(name string, inject func()) {
	r.makeVictimLead()
	r.awaitCommits()
	r.takePause()
	began, before := time.Now(), r.supervisors[0].starts()
	inject()
	r.awaitCommits()
	rig.Await(r.t, "a restart after "+name, func() bool { return r.supervisors[0].starts() != before })
	r.awaitReady(r.hosts[0])
	rig.Retry(r.t, "all replicas to be in sync", func() error { return r.checkPartitions(false) })
	r.awaitCommits()
	load, _, _ := strings.Cut(read(r.t, "/proc/loadavg"), " ")
	r.t.Logf("%s: the longest pause of a group is %.1f s, and all is back after %.0f s (load %s)", name, r.takePause().Seconds(), time.Since(began).Seconds(), load)
}

// makeVictimLead gives the victim its third of the groups, and the quorum's leadership.
func (r *trial) makeVictimLead() {
	rig.Retry(r.t, "the preferred leaders", func() error {
		_, err := rig.Ask[*kmsg.ElectLeadersResponse](r.Data[0].Direct, &kmsg.ElectLeadersRequest{Version: 2, TimeoutMillis: 10_000})
		return cmp.Or(err, r.checkPartitions(true))
	})
	rig.Retry(r.t, "the victim to lead the quorum", func() error {
		_, err := rig.Run(r.t, "quorum", "transfer", strconv.Itoa(r.hosts[0].index), "--admin", r.hosts[0].addresses["9094"])
		return err
	})
}

func (r *trial) checkPartitions(needsPreferredLeaders bool) error {
	resp, err := rig.Ask[*kmsg.MetadataResponse](r.Data[0].Direct, &kmsg.MetadataRequest{Version: 7})
	if !slices.ContainsFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == "__consumer_offsets" }) {
		return cmp.Or(err, fmt.Errorf("the topics are %v", resp.Topics))
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if len(p.ISR) < len(p.Replicas) || needsPreferredLeaders && p.Leader != p.Replicas[0] {
				return fmt.Errorf("partition %d of %s has the leader %d and the ISR %v", p.Partition, *t.Topic, p.Leader, p.ISR)
			}
		}
	}
	return nil
}

func (r *trial) awaitReady(h *host) {
	rig.Retry(r.t, fmt.Sprint("sidecar ", h.index, " to be ready"), func() error { return get(h.addresses["9095"], "/readyz", 5*time.Second) })
}

// awaitCommits waits until each group has completed a commit that it has sent after the call.
func (r *trial) awaitCommits() {
	var before []int
	for _, g := range r.groups {
		before = append(before, g.count())
	}
	for i, g := range r.groups {
		rig.Await(r.t, "commits of "+g.name, func() bool { return g.count() > before[i]+1 })
	}
}

func (r *trial) takePause() (longest time.Duration) {
	for _, g := range r.groups {
		longest = max(longest, g.takePause())
	}
	return longest
}

// expectNoNeedlessRestarts checks that the other hosts have survived the elections. Then it leaves the victim alone,
// without a controller and without a majority.
func (r *trial) expectNoNeedlessRestarts() {
	r.makeVictimLead()
	victim := r.supervisors[0]
	r.firstStarts[0] = victim.starts()
	expectNoRestart := func(i int) {
		if now := r.supervisors[i].starts(); now != r.firstStarts[i] {
			r.t.Fatalf("the healthy host %d was restarted: its starts have changed from %q to %q", i, r.firstStarts[i], now)
		}
	}
	for i := 1; i < len(r.supervisors); i++ {
		expectNoRestart(i)
		r.supervisors[i].powerOff()
	}
	r.Data[0].Kill()
	for range 6 { // more checks than any supervisor needs to give up
		last := victim.lastCheck()
		rig.Await(r.t, "a successful check of the lonely sidecar", func() bool { return victim.lastCheck() != last })
		expectNoRestart(0)
	}
}

// get uses a new connection for each request, as the kubelet does.
func get(address, path string, timeout time.Duration) error {
	client := http.Client{Timeout: timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + address + path)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", path, resp.Status)
	}
	return nil
}
