//go:build kafka

package securitytest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// withinSession runs a step that begins with a login on REAUTH. If the machine stalls, the session can expire during the
// step. So withinSession returns the error of a step that took as long as a session. Any other error fails the test.
func withinSession(t *testing.T, step func() error) error {
	t.Helper()
	began := time.Now()
	err := step()
	if time.Since(began) < rig.ShortSession {
		rig.Check(t, err)
	}
	return err
}

// awaitExpiry sends requests until kcoord closes the connection. The broker sees none after the first one.
func awaitExpiry(t *testing.T, c *rawclient.Conn) {
	t.Helper()
	rig.Await(t, "the end of the session", func() bool {
		_, err := rawclient.Do(c, &kmsg.HeartbeatRequest{Group: "expiring"}, new(kmsg.HeartbeatResponse))
		return isClosed(err)
	})
}

func TestExpiredSession(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
	n, check := k.startWithBystander(t, rig.Settings{"authorization.cache.allow.ms": "600000"})
	alice := withPlain.on("REAUTH")
	var changed, direct *rawclient.Conn
	rig.Retry(t, "a renewal without a stall", func() error {
		began := time.Now()
		var conns []*rawclient.Conn
		for _, at := range []addresses{n.at, n.at, k.at, n.at} {
			c, err := alice.open(at)
			rig.Check(t, err)
			t.Cleanup(func() { c.Close() })
			if err := withinSession(t, func() error { return alice.authenticate(c) }); err != nil {
				return err
			}
			conns = append(conns, c)
		}
		renewed, youngest := conns[0], conns[3]
		changed, direct = conns[1], conns[2]
		awaitExpiry(t, youngest)
		if time.Since(began) < rig.ShortSession {
			t.Fatal("kcoord closed the connection before the end of its session")
		}
		return withinSession(t, func() error { return errors.Join(alice.authenticate(renewed), commitOffset(renewed, "renewed")) })
	})

	other := alice.as("admin")
	if got, want := other.authenticate(changed), other.authenticate(direct); got == nil || got.Error() != fmt.Sprint(want) {
		t.Errorf("a changed principal got %v, but from Kafka %v", got, want)
	}
	checkClosed(t, changed, "after a change of the principal")
	check()
}
