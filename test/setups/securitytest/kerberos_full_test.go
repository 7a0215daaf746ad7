//go:build kafka && full

package securitytest

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/cluster/login"
	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

const krb5Module = "com.sun.security.auth.module.Krb5LoginModule required "

func withKeytab(principal, keytab string) string {
	return fmt.Sprintf(`%s useKeyTab=true storeKey=true keyTab=%q principal="%s@KCOORD.TEST";`, krb5Module, keytab, principal)
}

// realm is a KDC and a broker, whose service is called "broker".
type realm struct {
	kdc    *rig.KDC
	broker *rig.Broker
	keytab string // of the principal kcoord
}

func TestKerberos(t *testing.T) {
	kdc := rig.StartKDC(t)
	jaas := withKeytab("broker/localhost", kdc.Add("broker/localhost"))
	b := newLoginBroker(t, "GSSAPI", jaas)
	listenFor(b, "SIDECAR", "GSSAPI", jaas).Advertised = byName(freeport.Address())
	listenFor(b, "REAUTH", "GSSAPI", jaas)
	b.Settings["listener.name.reauth.gssapi.connections.max.reauth.ms"] = fmt.Sprint(rig.ShortSession.Milliseconds())
	b.Settings["sasl.kerberos.service.name"] = "broker"
	b.JVM = append(b.JVM, kdc.JVMOption)
	b.Start()
	r := realm{kdc, b, kdc.Add("kcoord")}

	t.Run("account", func(t *testing.T) {
		testAccount(t, b.For(t), rig.Settings{"sasl.kerberos.service.name": "broker", "sasl.jaas.config": withKeytab("kcoord", r.keytab)})
	})
	t.Run("files", r.testFiles)
	t.Run("sidecar", r.testSidecar)
	t.Run("new keytab", r.testNewKeytab)
	t.Run("new ticket cache", r.testNewCache)
	t.Run("without KDC", r.testWithoutKDC) // must be the last
}

func (r realm) testFiles(t *testing.T) {
	r.kdc.Run("kinit", "-kt", r.kdc.Add("operator"), "operator")
	outdated := r.kdc.Add("outdated")
	r.kdc.Run("kadmin.local", "cpw", "-randkey", "outdated")
	for want, settings := range map[string]rig.Settings{
		"account is User:kcoord":   {"sasl.kerberos.keytab": r.keytab, "sasl.kerberos.principal": "kcoord"},
		"account is User:operator": {"sasl.jaas.config": krb5Module + "useTicketCache=true;"},
		"account is User:modern":   {"sasl.jaas.config": withKeytab("modern/host", r.kdc.Add("modern/host", "-e", "aes256-sha2"))},
		"belongs to operator":      {"sasl.jaas.config": krb5Module + "useTicketCache=true principal=kcoord;"},
		"check the keytab":         {"sasl.jaas.config": withKeytab("outdated", outdated)},
	} {
		settings["sasl.mechanism"], settings["sasl.kerberos.service.name"] = "GSSAPI", "broker"
		rig.Expect(t, checkLogin(t, r.broker.For(t), settings), want)
	}
}

// testSidecar runs a transactional Java application. The sidecar knows its broker only by the IP address.
func (r realm) testSidecar(t *testing.T) {
	b := r.broker.For(t)
	l := b.Listeners()["SIDECAR"]
	n := start(t, rig.Settings{
		"listeners": "SASL_PLAINTEXT://" + l.Advertised, "advertised.listeners": "SASL_PLAINTEXT://" + l.Advertised,
		"upstream": l.Address, "upstream.security.protocol": "SASL_PLAINTEXT",
		"upstream.sasl.kerberos.service.name": "broker", "upstream.sasl.jaas.config": withKeytab("kcoord", r.keytab),
	})
	j := job{identity: identity{listener: "CLIENT"}, name: unique("java"), address: l.Advertised, input: b.NewTopic(), output: unique("output"), protocol: rig.Classic}
	b.CreateTopic(j.output, outputPartitions, 1)
	rig.Check(t, b.Direct.Franz(t).ProduceSync(testContext(t), &kgo.Record{Topic: j.input, Value: []byte(lastValue)}).FirstErr())
	settings := []string{"sasl.kerberos.service.name=broker", "sasl.jaas.config=" + withKeytab("alice", r.kdc.Add("alice"))}
	run := inProgram(func(identity) []string { return settings }, func(ctx context.Context) *exec.Cmd {
		return rig.Java(ctx, b.ClassPath, r.kdc.JVMOption, "testdata/Jobs.java")
	})
	rig.Check(t, run(testContext(t), []job{j}, func(_ job, result string) { rig.Expect(t, result, succeeded) }))
	if len(b.Committed(j.output)) == 0 {
		t.Error("no record is committed")
	}
	rig.Expect(t, n.ask(t, "groups", "list"), j.name)
	n.ExpectNothingPassed(t)
}

func (r realm) account(t *testing.T, jaas string) upstream.Account {
	m, err := login.Mechanism(login.Settings{KerberosServiceName: "broker", JAASConfig: jaas})
	rig.Check(t, err)
	return upstream.Account{SASL: m}
}

func (r realm) logIn(t *testing.T, a upstream.Account) error {
	conn, err := upstream.Connect(t.Context(), r.broker.Client.Advertised, a)
	if err == nil {
		conn.Close()
	}
	return err
}

// testNewKeytab uses one connection until its session, its tickets and its key have all been replaced.
func (r realm) testNewKeytab(t *testing.T) {
	keytab := r.kdc.Add("rotated", "-maxlife", "4s")
	a := r.account(t, withKeytab("rotated", keytab))
	var conn *upstream.Conn
	rig.Retry(t, "a login", func() (err error) { // on a busy machine, the short ticket can expire before it is used
		conn, err = upstream.Connect(t.Context(), r.broker.Listeners()["REAUTH"].Advertised, a)
		return err
	})
	defer conn.Close()
	r.kdc.Run("kadmin.local", "ktadd", "-k", keytab, "rotated")
	rig.Retry(t, "new tickets", func() error {
		_, err := conn.Ask(&kmsg.MetadataRequest{Version: 4})
		if count := strings.Count(r.kdc.Log(), "rotated@KCOORD.TEST for broker/localhost"); err == nil && count < 3 {
			return fmt.Errorf("the KDC has issued %d tickets", count)
		}
		return err
	})
	if strings.Contains(r.kdc.Log(), "PREAUTH_FAILED: rotated") {
		t.Error("the account has used its old key")
	}
}

func (r realm) testNewCache(t *testing.T) {
	r.kdc.Run("kinit", "-l", "3s", "-kt", r.keytab, "kcoord")
	a := r.account(t, krb5Module+"useTicketCache=true;")
	rig.Await(t, "the ticket to expire", func() bool { return strings.Contains(fmt.Sprint(r.logIn(t, a)), "run kinit") })
	r.kdc.Run("kinit", "-kt", r.kdc.Add("other"), "other")
	rig.Expect(t, fmt.Sprint(r.logIn(t, a)), "belongs to other")
	r.kdc.Run("kinit", "-kt", r.keytab, "kcoord")
	rig.Check(t, r.logIn(t, a))
}

// testWithoutKDC checks that concurrent logins share a ticket, and that the broker takes none of them for a replay.
func (r realm) testWithoutKDC(t *testing.T) {
	jaas := withKeytab("kcoord", r.keytab)
	a := r.account(t, jaas)
	rig.Check(t, r.logIn(t, a))
	r.kdc.Kill()
	var logins errgroup.Group
	for range 40 {
		logins.Go(func() error { return r.logIn(t, a) })
	}
	rig.Check(t, logins.Wait())
	rig.Expect(t, fmt.Sprint(r.logIn(t, r.account(t, jaas))), "check that the KDC in krb5.conf runs")
}
