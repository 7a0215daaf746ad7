package quorum

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

func (c *cluster) expectWarning(n *node, want string) {
	c.t.Helper()
	c.until("the warning is "+want, func() bool {
		l := c.leader()
		d, err := l.Describe(l.alive)
		if err != nil {
			return false
		}
		got, _, _ := strings.Cut(strings.Join(d.Voters[n.node].Health.Warnings(), ""), ":")
		return got == want
	})
	c.awaitLog(want)
}

func TestStallIsReported(t *testing.T) {
	for _, hitsLeader := range []bool{false, true} {
		simulate(t, 3, nil, func(c *cluster) {
			l, n, _ := c.roles()
			if hitsLeader {
				n = l
			}
			n.syncDelay.Store(int64(10 * time.Second))
			c.write("a")
			c.expectWarning(n, "its disk is stalled")
			n.syncDelay.Store(0)
			c.expectWarning(n, "")
		})
	}
}

func TestClockIsReported(t *testing.T) {
	simulate(t, 3, nil, func(c *cluster) {
		_, a, _ := c.roles()
		for offset, want := range map[time.Duration]string{time.Hour: "1h0m0s ahead of", -5 * time.Second: "5s behind"} {
			a.options.wallClock = func() time.Time { return time.Now().Add(offset) }
			c.expectWarning(c.start(a), "its clock is "+want+" the leader's")
		}
	})
}

func TestDelayIsNoClockOffset(t *testing.T) {
	r := &Replica{opened: time.Now().Add(-time.Hour), o: Options{wallClock: time.Now}}
	if offset := r.clockOffset(&note{stamp: 1, clock: uint64(time.Now().Add(-time.Minute).UnixMicro())}); offset != 0 {
		t.Error(offset)
	}
}

func TestSettingsAreReported(t *testing.T) {
	simulate(t, 3, func(o *Options) {
		o.Self.Info = []byte("7")
		o.SettingsOf = func(m Member) map[string]string { return map[string]string{"days": string(m.Info)} }
	}, func(c *cluster) {
		_, a, _ := c.roles()
		a.SetInfo([]byte("1"))
		c.expectWarning(a, "its days is 1, but the leader's is 7")
		a.SetInfo([]byte("7"))
		c.expectWarning(a, "")
	})
}

func TestServicesCheckTheCluster(t *testing.T) {
	simulate(t, 3, func(o *Options) {
		o.ServeService = func(service byte, c net.Conn) error {
			if service != 'm' {
				t.Error("a node of another cluster has reached a service")
			}
			_, err := c.Write([]byte{service})
			return errors.Join(err, c.Close())
		}
	}, func(c *cluster) {
		l, a, _ := c.roles()
		conn := get(a.DialService(a.alive, a.addressOf(l.options.Self), 'm'))
		if got := string(get(io.ReadAll(conn))); got != "m" {
			t.Errorf("the service has sent %q", got)
		}
		conn.Close()

		foreign := c.newNode()
		foreign.options.ClusterID, foreign.options.ServeService = "other", nil
		_, err := c.start(foreign).DialService(l.alive, a.addressOf(l.options.Self), 's')
		if err == nil || !strings.Contains(err.Error(), "cluster id") {
			t.Errorf("a node of another cluster got %v", err)
		}
	})
}
