package upstream

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access/accesstest"
	"github.com/kcoord/kcoord/api/kafka/hostacl"
)

func showing(code int16, acls ...string) func() kmsg.Response {
	return func() kmsg.Response {
		return &kmsg.DescribeACLsResponse{Version: 1, ErrorCode: code, Resources: accesstest.ACLs(acls...)}
	}
}

const hostDenial, plainGrant = "deny User:bob 10.0.0.7 read topic a", "allow User:bob * read topic a"

func TestHostACLsOutlastFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker()
		b.down, b.acls = true, showing(0, hostDenial, plainGrant)
		up := b.open(t, Options{WatchHostACLs: true})
		if set, err := up.HostACLs(t.Context()); err == nil {
			t.Fatalf("the ACLs are %v, although no broker has answered", set)
		}
		b.with(func() { b.down = false })
		<-up.Ready()
		first, err := up.HostACLs(t.Context())
		if err != nil || first.IsEmpty() {
			t.Fatal(first, err)
		}
		for _, answer := range []func() kmsg.Response{showing(0, plainGrant, hostDenial), func() kmsg.Response { return nil }} {
			b.with(func() { b.acls = answer })
			time.Sleep(4 * time.Minute) // fake time
			if set, _ := up.HostACLs(t.Context()); set != first {
				t.Errorf("the ACLs have changed to %v", set)
			}
		}
		b.with(func() { b.acls = showing(0, plainGrant) })
		time.Sleep(2 * time.Minute) // fake time
		if set, _ := up.HostACLs(t.Context()); !set.IsEmpty() {
			t.Error("a removed ACL still applies")
		}
	})
}

// TestUnreadableACLs checks that kcoord logs the problem once, and assumes no ACLs for hosts only with evidence.
func TestUnreadableACLs(t *testing.T) {
	denied, unsupported, silent := showing(kerr.ClusterAuthorizationFailed.Code), showing(kerr.UnknownServerError.Code), func() kmsg.Response { return nil }
	for _, c := range []struct {
		answer  func() kmsg.Response
		had     *bool
		isEmpty bool
		problem string
	}{
		{denied, nil, false, "refuses clients from other addresses than its own: grant its account Describe on the cluster"},
		{silent, nil, false, "refuses clients from other addresses than its own: see the brokers' logs"},
		{denied, new(false), false, "refuses clients"},
		{silent, new(false), true, "new ACLs for hosts do not hold: see"},
		{unsupported, nil, true, ""},
		{unsupported, new(true), false, "refuses clients"},
		{denied, new(true), false, "refuses clients"},
	} {
		synctest.Test(t, func(t *testing.T) {
			b, reads := newBroker(), 0
			b.acls = func() kmsg.Response { reads++; return c.answer() }
			var log lines
			var reported []bool
			up := b.open(t, Options{WatchHostACLs: true, HadHostACLs: c.had, Log: zerolog.New(&log), OnHostACLs: func(set *hostacl.Set) error {
				b.with(func() { reported = append(reported, !set.IsEmpty()) })
				return nil
			}})
			time.Sleep(10 * time.Minute) // fake time
			set, err := up.HostACLs(t.Context())
			warnings := slices.DeleteFunc(log.next(), func(line string) bool { return !strings.Contains(line, " ACLs, so ") })
			problem := up.MissingRights()
			b.with(func() {
				if err != nil || set.IsEmpty() != c.isEmpty || len(warnings) != 1 || c.isEmpty && reads > 15 || !strings.Contains(problem, c.problem) || (problem == "") != (c.problem == "") {
					t.Errorf("%v after %d reads, problem %q, log %q", err, reads, problem, warnings)
				}
				b.acls = showing(0, hostDenial)
			})
			time.Sleep(unsupportedACLPause + time.Minute) // fake time
			set, _ = up.HostACLs(t.Context())
			problem = up.MissingRights()
			b.with(func() {
				if len(set.WithHosts()) != 1 || problem != "" || !slices.Equal(reported, []bool{true}) {
					t.Errorf("after the repair: %v, problem %q, reported %v", set, problem, reported)
				}
			})
		})
	}
}

// The broker grants CLUSTER_ACTION to every client, because it sees kcoord's address.
func TestBrokersAfterARestartWithUnreadableACLs(t *testing.T) {
	const atKcoord, grant = "allow User:broker 127.0.0.1 cluster_action cluster kafka-cluster", "allow User:broker %s cluster_action cluster kafka-cluster"
	synctest.Test(t, func(t *testing.T) {
		b := newBroker()
		var stored []byte
		first := b.open(t, Options{WatchHostACLs: true, OnHostACLs: func(set *hostacl.Set) error {
			b.with(func() { stored = set.Encode() })
			return nil
		}})
		for _, host := range []string{"10.0.0.7", "10.0.0.1"} {
			b.with(func() { b.acls = showing(0, atKcoord, fmt.Sprintf(grant, host)) })
			time.Sleep(time.Minute) // fake time
		}
		first.Close()

		b.with(func() { b.acls = showing(kerr.ClusterAuthorizationFailed.Code) })
		for admitted, encoded := range map[string][]byte{"10.0.0.1": stored, "nobody": nil} {
			set, err := b.open(t, Options{WatchHostACLs: true, HadHostACLs: new(true), LastHostACLs: hostacl.Decode(encoded)}).HostACLs(t.Context())
			if err != nil || set.WhyUnknown() == nil {
				t.Fatalf("the ACLs are not unknown (%v)", err)
			}
			for _, host := range []string{"10.0.0.1", "10.0.0.7"} {
				_, err := set.LimitsOf(hostacl.Client{
					Principal: "User:broker", Addr: &net.TCPAddr{IP: net.ParseIP(host)}, Via: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)},
					Broker: accesstest.Allowing(func(string) bool { return true }), IsAtSidecar: true,
				})
				if (err == nil) != (host == admitted) {
					t.Errorf("the ACLs admit %s, and %s gets the error %v", admitted, host, err)
				}
			}
		}
	})
}

func TestACLsAfterAFailedLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker()
		b.password, b.acls = "other", showing(0, hostDenial)
		var log lines
		up := b.open(t, Options{WatchHostACLs: true, Account: withPassword("mine"), Log: zerolog.New(&log)})
		if set, err := up.HostACLs(t.Context()); err != nil || set.WhyUnknown() == nil {
			t.Fatal(set, err)
		}
		time.Sleep(time.Minute) // fake time
		if logged := strings.Join(log.next(), ""); strings.Count(logged, "cannot read the ACLs") != 1 {
			t.Error(logged)
		}
		b.with(func() { b.password = "mine" })
		time.Sleep(maxLoginBackoff + minACLPause) // fake time
		first, err := up.HostACLs(t.Context())
		if err != nil || first.WithHosts() == nil {
			t.Fatal("after the login:", first, err)
		}
		b.with(func() { b.password = "other" })
		b.hangUp()
		time.Sleep(time.Minute) // fake time
		if set, _ := up.HostACLs(t.Context()); set != first {
			t.Errorf("the ACLs have changed to %v", set)
		}
	})
}

func TestNoAuthorizerMeansNoACLs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		up := newBroker().open(t, Options{WatchHostACLs: true, WatchAuthorizer: true})
		<-up.Ready()
		synctest.Wait()
		if set, err := up.HostACLs(t.Context()); err != nil || !set.IsEmpty() {
			t.Fatal(set, err)
		}
	})
}

func TestOneErrorHidesNoACLsForLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker()
		b.acls = showing(kerr.UnknownServerError.Code)
		up := b.open(t, Options{WatchHostACLs: true})
		time.Sleep(time.Second) // fake time
		b.with(func() { b.acls = showing(0, hostDenial) })
		time.Sleep(minACLPause) // fake time
		if set, err := up.HostACLs(t.Context()); err != nil || set.WithHosts() == nil {
			t.Error(set, err)
		}
	})
}

func TestOneErrorAmongDenialsAdmitsNobody(t *testing.T) {
	for failingRead := 1; failingRead <= 5; failingRead++ {
		synctest.Test(t, func(t *testing.T) {
			b, reads := newBroker(), 0
			b.acls = func() kmsg.Response {
				if reads++; reads == failingRead {
					return showing(kerr.UnknownServerError.Code)()
				}
				return showing(kerr.ClusterAuthorizationFailed.Code)()
			}
			up := b.open(t, Options{WatchHostACLs: true})
			time.Sleep(minACLPause + time.Second) // fake time; the first error may be that of another authorizer
			for range 100 {
				if set, err := up.HostACLs(t.Context()); err != nil || set.WhyUnknown() == nil {
					t.Fatalf("read %d has failed: the ACLs count as known (%v)", failingRead, err)
				}
				time.Sleep(minACLPause / 2) // fake time
			}
		})
	}
}

func TestACLsBecomeUnknown(t *testing.T) {
	type fault func(*broker)
	var (
		denied  fault = func(b *broker) { b.acls = showing(kerr.ClusterAuthorizationFailed.Code) }
		silent  fault = func(b *broker) { b.acls = func() kmsg.Response { return nil } }
		noLogin fault = func(b *broker) { b.password = "other" }
		down    fault = func(b *broker) { b.down = true }
	)
	for name, c := range map[string]struct {
		acl       string
		fault     fault
		lasts     time.Duration
		isUnknown bool
	}{
		"a tool replaces the account's ACLs": {plainGrant, denied, 8 * time.Second, false},
		"lost right":                         {plainGrant, denied, 20 * time.Second, true},
		"lost right, with hosts":             {hostDenial, denied, 20 * time.Second, true},
		"lost login":                         {plainGrant, noLogin, time.Hour, false},
		"new password, with hosts":           {hostDenial, noLogin, 4 * time.Minute, false},
		"lost login, with hosts":             {hostDenial, noLogin, 8 * time.Minute, true},
		"no answer":                          {plainGrant, silent, time.Hour, false},
		"no answer, with hosts":              {hostDenial, silent, 8 * time.Minute, true},
		"stopped broker":                     {hostDenial, down, time.Hour, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBroker()
			repair := func() { b.password, b.acls, b.down = "mine", showing(0, c.acl), false }
			repair()
			up := b.open(t, Options{WatchHostACLs: true, Account: withPassword("mine")})
			for range 2 { // an earlier fault must not shorten the time
				time.Sleep(5*time.Minute + time.Second) // fake time
				if set, err := up.HostACLs(t.Context()); err != nil || set.WhyUnknown() != nil {
					t.Fatalf("%s: the ACLs are unknown without a fault (%v)", name, err)
				}
				b.with(func() { c.fault(b) })
				b.hangUp()
				time.Sleep(c.lasts) // fake time
				if set, _ := up.HostACLs(t.Context()); (set.WhyUnknown() != nil) != c.isUnknown {
					t.Errorf("%s: unknown because of %v", name, set.WhyUnknown())
				}
				b.with(repair)
			}
		})
	}
}
