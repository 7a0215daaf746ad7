//go:build kafka

package securitytest

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// commitTopic is the topic of commitOffset. A test must create it first.
const commitTopic = "commits"

// commitOffset commits an offset, and returns the error of the connection or of the response.
func commitOffset(c *rawclient.Conn, group string) error {
	resp, err := rawclient.Do(c, rawclient.CommitRequest(group, "", -1, commitTopic, 0, 1, 7, nil), new(kmsg.OffsetCommitResponse))
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// awaitCommit repeats a commit until it has the wanted result.
func awaitCommit(t *testing.T, c *rawclient.Conn, group string, want error) {
	t.Helper()
	rig.Retry(t, "a commit", func() error {
		err := commitOffset(c, group)
		if isClosed(err) {
			t.Fatalf("the connection is closed: %v", err)
		}
		if !errors.Is(err, want) {
			return errors.New(fmt.Sprint("got ", err, ", want ", want))
		}
		return nil
	})
}

// isClosed reports whether the other side has closed the connection.
func isClosed(err error) bool {
	return err != nil && !errors.As(err, new(*kerr.Error)) && !errors.Is(err, os.ErrDeadlineExceeded)
}

func checkClosed(t *testing.T, c *rawclient.Conn, when string) {
	t.Helper()
	if err := commitOffset(c, "intruder"); !isClosed(err) {
		t.Errorf("%s, the connection stays open: %v", when, err)
	}
}

// startWithBystander starts a gateway. The returned function checks that an early connection still works, and that
// checkClosed has committed nothing.
func (k *cluster) startWithBystander(t *testing.T, settings ...rig.Settings) (n *node, check func()) {
	k.createTopics(t, 1, commitTopic)
	n = k.startGateway(t, settings...)
	bystander := withPlain.on("SECURE").connect(t, n.at)
	awaitCommit(t, bystander, "bystander", nil)
	return n, func() {
		t.Helper()
		rig.Check(t, commitOffset(bystander, "bystander"))
		if strings.Contains(n.ask(t, "groups", "list"), "intruder") {
			t.Error("a refused connection has committed an offset")
		}
	}
}

func TestFailedLogins(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
	n, check := k.startWithBystander(t)
	const secret = "a-wrong-password"
	for _, i := range []identity{
		{"CLIENT", "PLAIN", "alice", secret}, {"SECURE", "SCRAM-SHA-512", "alice", secret},
		{"CLIENT", "SCRAM-SHA-512", "unknown", secret}, {"CLIENT", "GSSAPI", "alice", secret},
	} {
		c, err := i.open(n.at)
		rig.Check(t, err)
		defer c.Close()
		if got, want := i.authenticate(c), i.try(k.at); got == nil || got.Error() != fmt.Sprint(want) {
			t.Errorf("%s: got %v, but from Kafka %v", i, got, want)
		}
		checkClosed(t, c, "after a failed login")
	}
	for when, i := range map[string]identity{
		"without SASL":                     withPlain,
		"without a certificate":            withPlain.on("TLS"),
		"with a certificate of the issuer": withCertificate.as("issuer"),
		"with a certificate, but no SASL":  withCertificate.on("SECURE"),
	} {
		c, err := i.open(n.at)
		rig.Check(t, err)
		defer c.Close()
		checkClosed(t, c, when)
	}
	check()
	if strings.Contains(n.Log(), secret) {
		t.Error("the log shows a password")
	}
}

func TestRevokedRights(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
	n, check := k.startWithBystander(t, rig.Settings{"authorization.cache.allow.ms": "300", "authorization.cache.deny.ms": "100"})
	user := withOAuth.as(unique("revoked"))
	c := user.connect(t, n.at)
	awaitCommit(t, c, "bystander", kerr.GroupAuthorizationFailed)
	k.Grant(t, user.user, rig.OnGroup("bystander", kmsg.ACLOperationRead))
	awaitCommit(t, c, "bystander", kerr.TopicAuthorizationFailed)
	k.Grant(t, user.user, rig.OnTopic(commitTopic, kmsg.ACLOperationRead))
	awaitCommit(t, c, "bystander", nil)

	k.Revoke(t, user.user)
	if err := commitOffset(user.connect(t, n.at), "bystander"); !errors.Is(err, kerr.GroupAuthorizationFailed) {
		t.Errorf("a new connection got %v", err)
	}
	awaitCommit(t, c, "bystander", kerr.GroupAuthorizationFailed)
	check()
}

func TestCertificateReload(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
	store := filepath.Join(t.TempDir(), "store.pem")
	rig.Check(t, os.Symlink(rig.SecuredFile("server.pem"), store))
	n, check := k.startWithBystander(t, rig.Settings{"ssl.keystore.location": store})
	rig.Check(t, errors.Join(os.Symlink(rig.SecuredFile("admin.pem"), store+".new"), os.Rename(store+".new", store), n.Signal(syscall.SIGHUP)))
	for _, i := range []identity{withCertificate, withPlain.on("SECURE")} {
		rig.Retry(t, "the new certificate", func() error {
			c := i.connect(t, n.at)
			defer c.Close()
			rig.Check(t, commitOffset(c, "reloaded"))
			if subject := c.Conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Subject; subject.CommonName != "admin" {
				return fmt.Errorf("%s shows %s", i.listener, subject)
			}
			return nil
		})
	}
	check()
}

// TestStrangers sends garbage and huge requests before authentication.
func TestStrangers(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
	n, check := k.startWithBystander(t)
	const size, allocated = 100_000_000, "go_memstats_alloc_bytes_total"
	beginnings := [][]byte{[]byte("GET / HTTP/1.1\r\n\r\n"), bytes.Repeat([]byte{0xff}, 64), {0, 0, 0, 3, 1, 2, 3}, {0x16, 3, 1, 0xff, 0xff}}
	handshake := rawclient.Formatter.AppendRequest(nil, &kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"}, 1)
	beginnings = append(beginnings, binary.BigEndian.AppendUint32(handshake, size)) // a raw token
	for _, key := range []kmsg.Key{kmsg.JoinGroup, kmsg.Produce, kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate} {
		frame := rawclient.Formatter.AppendRequest(nil, key.Request(), 1)
		binary.BigEndian.PutUint32(frame, size)
		beginnings = append(beginnings, frame)
	}
	before, zeros := n.metric(t, allocated), make([]byte, size)
	var strangers sync.WaitGroup
	defer strangers.Wait()
	for _, target := range []struct {
		listener string
		tls      *tls.Config
	}{{"CLIENT", nil}, {"TLS", nil}, {"SECURE", withPlain.on("SECURE").tls()}} {
		for _, beginning := range beginnings {
			nc, err := dialRetriably(t.Context(), n.at[target.listener], target.tls)
			rig.Check(t, err)
			strangers.Go(func() {
				defer nc.Close()
				nc.SetDeadline(time.Now().Add(waitLimit))
				if _, err := io.Copy(nc, &net.Buffers{beginning, zeros}); !isClosed(err) {
					t.Errorf("%s does not close the connection after %q: %v", target.listener, beginning, err)
				}
			})
		}
	}
	check()
	strangers.Wait()
	check()
	grown := n.metric(t, allocated) - before
	t.Logf("kcoord has allocated %.1f MB", grown/1e6)
	if grown > size/2 {
		t.Error("the strangers cost too much memory")
	}
}
