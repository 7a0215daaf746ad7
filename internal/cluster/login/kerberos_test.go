package login

import (
	"context"
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/keytab"
)

// useRealm changes to a folder with a krb5.conf, the keytab "keys" of a@R, and its truncated copy "short".
func useRealm(t *testing.T, kdc string) {
	t.Chdir(t.TempDir())
	t.Setenv("KRB5_CONFIG", "krb5.conf")
	t.Setenv("KRB5CCNAME", "KEYRING:persistent:1")
	t.Setenv("KAFKA_OPTS", "")
	writeFile(t, "krb5.conf", "[libdefaults]\ndefault_realm=R\ndns_lookup_kdc=false\nudp_preference_limit=1\n[realms]\nR={\nkdc="+kdc+"\n}")
	keys := keytab.New()
	keys.AddEntry("a", "R", "password", time.Now(), 1, etypeID.AES128_CTS_HMAC_SHA1_96)
	copy(keys.Entries[0].Key.KeyValue, "hunter2")
	data, _ := keys.Marshal()
	writeFile(t, "keys", string(data))
	writeFile(t, "short", string(data[:len(data)-5]))
}

func TestKerberosSettings(t *testing.T) {
	useRealm(t, "")
	jaas := func(options string) Settings {
		return Settings{JAASConfig: "Krb5LoginModule required " + options + ";"}
	}
	for _, c := range []struct {
		settings Settings
		want     string
	}{
		{jaas(`useKeyTab=true storeKey=true keyTab="file:keys" principal="a@R"`), "<nil>"},
		{Settings{KerberosKeytab: "keys", KerberosPrincipal: "a"}, "<nil>"},
		{Settings{KerberosKeytab: "keys"}, "needs a principal"},
		{Settings{KerberosKeytab: "keys", KerberosPrincipal: "b"}, "no usable key for b@R"},
		{Settings{KerberosKeytab: "short", KerberosPrincipal: "a"}, "damaged"},
		{Settings{KerberosKeytab: "missing", KerberosPrincipal: "a"}, "keytab missing (no such file"},
		{Settings{KerberosServiceName: "kafka"}, "is not a file"},
		{Settings{KerberosServiceName: "a", JAASConfig: "Krb5LoginModule required serviceName=b;"}, "differs from serviceName"},
		{Settings{KerberosServiceName: "kafka", Username: "a", Password: "hunter2"}, "sasl.mechanism is missing"},
		{Settings{Mechanism: "GSSAPI", Username: "a", Password: "hunter2"}, "uses no password"},
		{Settings{Mechanism: "GSSAPI", ClientCallbackHandler: "my.Handler"}, "selects Java code"},
		{jaas("useTicketCache=true ticketCache=" + os.DevNull), "damaged"},
		{jaas("keyTab=keys principal=a"), "add useKeyTab=true"},
		{jaas("useFirstPass=true"), "useFirstPass is not supported"},
	} {
		_, err := Mechanism(c.settings)
		expectLine(t, fmt.Sprint(err), c.want)
	}
	t.Setenv("KAFKA_OPTS", "-Djava.security.auth.login.config=jaas.conf")
	_, err := Mechanism(Settings{Mechanism: "GSSAPI"})
	expectLine(t, fmt.Sprint(err), "does not read the JAAS file")
}

func TestNewestKeyWins(t *testing.T) {
	useRealm(t, "")
	keys := keytab.New()
	for _, version := range []uint8{1, 3, 2} {
		keys.AddEntry("a", "R", "password", time.Unix(0, 0), version, etypeID.AES128_CTS_HMAC_SHA1_96)
	}
	data, _ := keys.Marshal()
	writeFile(t, "keys", string(data))
	c, err := kerberosUser{principal: "a", hasKeytab: true, file: "keys"}.newClient()
	if err != nil {
		t.Fatal(err)
	}
	if _, version, err := c.Key(crypto.Aes128CtsHmacSha96{}, 0, nil); version != 3 {
		t.Errorf("version %d: %v", version, err)
	}
}

func TestLoginEndsWhileKDCHangs(t *testing.T) {
	kdc, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer kdc.Close()
	useRealm(t, kdc.Addr().String())
	m, err := Mechanism(Settings{KerberosKeytab: "keys", KerberosPrincipal: "a"})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		if nc, err := kdc.Accept(); err == nil {
			cancel()
			<-t.Context().Done()
			nc.Close()
		}
	}()
	_, _, err = m.Authenticate(ctx, "localhost:1")
	expectLine(t, fmt.Sprint(err), "the KDC has not answered")
}

func TestKrb5Conf(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("KRB5_CONFIG", "missing:main")
	os.Mkdir("more", 0o700)
	writeFile(t, "more/a.rpmsave", "[libdefaults]\ndefault_realm = OLD")
	writeFile(t, "more/b.conf", "include main\n[libdefaults]\ndefault_realm = R\n[realms]\nR =\n{\nkdc = a.invalid\n}")
	writeFile(t, "main", `includedir more/
[libdefaults]
	dns_canonicalize_hostname = fallback
	dns_lookup_kdc = false
	default_realm = LATER
	permitted_enctypes = aes256-cts-hmac-sha384-192, camellia256-cts-cmac
[realms]
	R = {
		auth_to_local_names = {
			kdc = nobody
		}
		; kdc = old.invalid
		kdc = [::1]:750 # a comment
	}
[domain_realm]
	.Shop.invalid = S
	shop.invalid = HOST
	bank.invalid = B`)
	conf, err := readKrb5Conf()
	if err != nil {
		t.Fatal(err)
	}
	c := conf.forClient()
	got := fmt.Sprint([]any{c.LibDefaults.DefaultRealm, c.LibDefaults.DNSLookupKDC, c.LibDefaults.DefaultTGSEnctypeIDs, c.Realms[0].KDC, c.ResolveRealm("b.shop.invalid")})
	expectLine(t, got, "[R false [20] [a.invalid:88 [::1]:750] S]")
	expectLine(t, c.ResolveRealm("shop.invalid")+" "+c.ResolveRealm("a.b.bank.invalid"), "HOST B")
}
