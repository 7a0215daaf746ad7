//go:build helm && linux

package pods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

// quorum is a release of the chart with a broker and a client.
type quorum struct {
	*kubernetes
	broker *rig.Node
	client *client
}

// withRelease calls body before the first pod starts. DNS answers are as old as staleFor.
func withRelease(t *testing.T, staleFor time.Duration, body func(quorum)) {
	isolate(t, func() {
		dev := rig.NewDev(t, rig.Settings{"listen": router + ":9092", "advertise": broker + ":9092"})
		dev.Start()
		rig.Check(t, dev.CreateTopic(topic))
		body(quorum{install(t, staleFor), dev, startClient(t)})
	})
}

func TestRestarts(t *testing.T) {
	withRelease(t, time.Second, func(q quorum) {
		q.start(0)
		q.awaitWaitingFor(1)
		q.start(1, 2)
		q.check()

		q.restartAll()
		q.loseFirstVolumeInRestart()
		q.misdirectClient()
	})
}

func TestLostVolumes(t *testing.T) {
	withRelease(t, time.Second, func(q quorum) {
		q.start(2, 1)
		q.awaitInitialized(2, 1)
		q.start(0)
		q.check()

		q.loseEachVolume()
	})
}

func TestScaling(t *testing.T) {
	withRelease(t, time.Second, func(q quorum) {
		q.start(0, 1, 2)
		q.check()

		q.upgrade("replicas=5")
		q.loseVolumes(q.check())
		q.shrink()
	})
}

func (q quorum) restartAll() {
	all := q.ordinals()
	q.crash(all...)
	slices.Reverse(all)
	q.start(all...)
	q.check()
}

// loseEachVolume begins with the leader's volume.
func (q quorum) loseEachVolume() {
	leader := q.check()
	for i := range len(q.pods) {
		q.loseVolumes((leader + i) % len(q.pods))
	}
}

func (q quorum) loseVolumes(ordinals ...int) {
	q.crash(ordinals...)
	q.deleteClaims(ordinals...)
	q.start(ordinals...)
	q.check()
}

// loseFirstVolumeInRestart tempts pod 0 to begin a second quorum: it is alone, and then it sees only an empty pod.
// Pod 1 gets its volume back afterwards, because the quorum needs a majority of the old ones.
func (q quorum) loseFirstVolumeInRestart() {
	q.crash(0, 1, 2)
	q.deleteClaims(0)
	q.start(0)
	q.awaitWaitingFor(1)

	restore := q.detachClaims(1)
	q.start(1)
	q.awaitWaitingFor(2)
	q.crash(1)
	restore()

	q.start(1, 2)
	q.check()
}

// misdirectClient leads a new client to the wrong pods, as stale DNS answers do after pods have swapped addresses. The
// client must find the leader once the answers are correct.
func (q quorum) misdirectClient() {
	q.logf("lead a client to the wrong pods")
	stale := map[string]string{}
	for i, p := range q.pods {
		stale[p.name+"."+fullName(q.set.Spec.ServiceName)+":9092"] = q.pods[(i+1)%len(q.pods)].address + ":9092"
	}
	var isCorrected atomic.Bool
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		if !isCorrected.Load() {
			address = cmp.Or(stale[address], address)
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	c := &client{Client: rig.Address(fullName(release)+":9092").Franz(q.t, kgo.MaxVersions(kversion.V3_8_0()), kgo.Dialer(dial), kgo.RequestRetries(1))}
	commit := func() error { return c.commit(q.t.Context(), "misdirected") }
	q.retry("a follower's refusal", func() error {
		err := commit()
		if !errors.Is(err, kerr.NotCoordinator) {
			return cmp.Or(err, errors.New("the commit has succeeded"))
		}
		return nil
	})
	isCorrected.Store(true)
	q.retry("a commit of the misdirected client", commit)
}

// shrink goes from five pods to three, with the steps of docs/operate/kubernetes.md.
func (q quorum) shrink() {
	for _, node := range []string{"4", "3"} {
		q.retry("the removal of voter "+node, func() error {
			_, err := q.pods[0].exec("/kcoord quorum remove " + node)
			return err
		})
	}
	q.upgrade("replicas=3")
	q.deleteClaims(3, 4)
	q.check()
}

func (q quorum) awaitInitialized(ordinals ...int) {
	for _, i := range ordinals {
		q.retry("the init container", func() error {
			if !q.pods[i].isInitialized.Load() {
				return fmt.Errorf("that of pod %d still runs", i)
			}
			return nil
		})
	}
}

// awaitWaitingFor waits until pod 0 reports that it cannot format its volume without another pod.
func (q quorum) awaitWaitingFor(ordinal int) {
	p := q.pods[0]
	q.retry(fmt.Sprint("pod 0 to wait for pod ", ordinal), func() error {
		if p.isInitialized.Load() {
			q.t.Fatalf("pod 0 has formatted its volume without asking pod %d", ordinal)
		}
		if log := p.output(); !strings.Contains(log, fmt.Sprintf("%s-%d.", q.set.Metadata.Name, ordinal)) {
			return fmt.Errorf("its log is %q", log)
		}
		return nil
	})
}

// check waits until all pods are ready, and then checks the voters and the offsets. It returns the leader.
func (q quorum) check() (leader int) {
	q.t.Helper()
	q.awaitAvailable(q.ordinals()...)
	want := make([]string, len(q.pods))
	for _, i := range q.ordinals() {
		q.retry("the folder's identity", func() error {
			out, err := q.pods[i].exec("/kcoord storage info")
			want[i] = out
			return err
		})
	}
	q.retry("the voters", func() error {
		out, err := q.pods[len(q.pods)-1].exec("/kcoord quorum describe")
		if err != nil {
			return err
		}
		var voters []int
		for line := range strings.Lines(out) {
			row := strings.Fields(line) // NODE ROLE ADDRESS DIRECTORY-ID
			if len(row) < 4 || row[1] != "voter" && row[1] != "leader" {
				continue
			}
			node, _ := strconv.Atoi(row[0])
			if node >= len(want) || !strings.Contains(want[node], row[3]) {
				return fmt.Errorf("the voter %d has no pod with its folder:\n%s", node, out)
			}
			voters = append(voters, node)
			if row[1] == "leader" {
				leader = node
			}
		}
		slices.Sort(voters)
		if !slices.Equal(voters, q.ordinals()) {
			return fmt.Errorf("a pod does not vote:\n%s", out)
		}
		return nil
	})
	q.logf("all %d pods vote, and pod %d leads", len(q.pods), leader)
	q.client.check(q.kubernetes)
	return leader
}
