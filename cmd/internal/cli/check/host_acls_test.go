package check

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access/accesstest"
	"github.com/kcoord/kcoord/test/helpers/freeport"
)

func TestACLsForHosts(t *testing.T) {
	check := func(code int16, acls []string, settings ...string) []Finding {
		b := startBroker(t)
		b.ControlKey(kmsg.DescribeACLs.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
			b.KeepControl()
			return &kmsg.DescribeACLsResponse{Version: req.GetVersion(), ErrorCode: code, Resources: accesstest.ACLs(acls...)}, nil, true
		})
		if i := slices.Index(settings, "listen=BROKER"); i >= 0 {
			settings[i] = "listen=" + b.ListenAddrs()[0]
		}
		return run(t, append([]string{"upstream=" + b.ListenAddrs()[0], "listen=127.0.0.1:0", "data=" + t.TempDir()}, settings...)...)
	}
	acls := []string{
		"deny User:bob 10.0.0.7 read topic a", "deny User:bob 10.0.0.7 all group b*", "deny User:eve 127.0.0.1 read topic a",
		"allow User:app 10.0.0.8 write topic a", "allow User:app 10.0.0.8 write topic b", "allow User:app 127.0.0.1 write topic b",
	}
	all := check(0, acls)
	for _, want := range []string{
		`ACLs deny "User:bob" from host 10.0.0.7: READ on topic "a", ALL on group prefix "b". kcoord refuses these operations to clients on that host.`,
		`ACLs deny "User:eve" from host 127.0.0.1: READ on topic "a". The broker sees every client of this kcoord at 127.0.0.1, so it denies this to all hosts.`,
		`ACLs allow "User:app" from host 10.0.0.8: WRITE on topic "a". The broker sees every client of this kcoord at 127.0.0.1, so it refuses these clients.`,
		`ACLs allow "User:app" from host 10.0.0.8: WRITE on topic "b". kcoord refuses these operations to clients on hosts that no ACL allows.`,
		`ACLs allow "User:app" from host 127.0.0.1: WRITE on topic "b". kcoord refuses`,
	} {
		expect(t, all, Warn, want)
	}
	moved := []string{"sidecar.takes.port=true", fmt.Sprint("sidecar.broker.user=", os.Geteuid()), "listen=" + freeport.Address()}
	expect(t, check(0, acls, moved...), Warn, "The moved broker sees every client")
	all = check(0, acls, append(moved, "listen=BROKER", "upstream="+freeport.Address())...)
	expect(t, all, Fail, `WRITE on topic "a". The moved broker sees every client at 127.0.0.1, so it refuses these clients`)
	expect(t, all, Fail, "so it denies this to all hosts")
	expect(t, all, Warn, `ACLs deny "User:bob" from host 10.0.0.7`)
	expect(t, check(0, acls[:1], "authorization.enable=false"), Warn, "kcoord ignores the host")
	expect(t, check(0, acls[3:4], "authorization.enable=false"), Warn, "kcoord ignores the host")
	expect(t, check(kerr.ClusterAuthorizationFailed.Code, nil), Fail, "lacks Describe on the cluster, so it cannot read the ACLs")
	expect(t, check(kerr.UnknownServerError.Code, nil), Warn, "ACLs cannot be read")
}
