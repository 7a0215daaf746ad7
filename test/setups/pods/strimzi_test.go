//go:build helm && full && linux

package pods

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

var (
	insideServer   = fullName(release) + ":9092"
	outsideServers = []string{"kcoord-0.kafka.example.com:9192", "kcoord-1.kafka.example.com:9192", "kcoord-2.kafka.example.com:9192"}
)

func TestStrimziWithSCRAM(t *testing.T) {
	followStrimziPage(t, example+"kafka.yaml", "--values="+example+"values.yaml")
}

func TestStrimziWithMutualTLS(t *testing.T) {
	followStrimziPage(t, example+"mtls/kafka.yaml", "--values="+example+"values.yaml", "--values="+example+"mtls/values.yaml")
}

// rollOut is the state of an operator who follows docs/operate/strimzi.md.
type rollOut struct {
	*strimzi
	shop            *shop
	company, issuer *ssltest.CA // the first signs kcoord's certificate
	expired         *ssltest.CA // a former clients CA, which Strimzi still trusts at first
}

func followStrimziPage(t *testing.T, kafkaFile string, helmFlags ...string) {
	if !*isIsolated { // the namespaces reach no registry
		rig.NewBrokers(t, 1, nil)
		billing.Command(t)
		reports.Command(t)
	}
	isolate(t, func() {
		r := rollOut{strimzi: newStrimzi(t, kafkaFile, helmFlags...), company: ssltest.NewCA(t, "company"), issuer: ssltest.NewCA(t, "kcoord-issuer")}
		r.setSecret("kcoord-issuer", keyPair(t, "tls", r.issuer.Certificate))
		r.expired = ssltest.NewCA(t, "former clients-ca")
		r.publishAuthorities(nil, r.expired)
		r.startBrokers()
		r.shop = newShop(r.strimzi)
		r.shop.start(billing, r.shop.inside, r.clusterCA.Truststore, bootstrap+"."+namespace+":9093")
		r.shop.awaitProgress()

		r.watch()
		r.startGateways()
		r.moveClients()
		r.take()
		r.renewSecrets()
		r.upgrade(withoutIDsSetting, `settings.broker\.groups=null`)
		r.expectHealth()
		r.shop.finish()
	})
}

// run runs a command in pod 0 until it succeeds, and until its output matches a pattern.
func (r rollOut) run(command, pattern string) {
	r.t.Helper()
	r.retry(command, func() error {
		out, err := r.pods[0].exec("/kcoord " + command)
		if err == nil && !regexp.MustCompile(pattern).MatchString(out) {
			return fmt.Errorf("%s is not in:\n%s", pattern, out)
		}
		r.logf("kcoord %s\n%s", command, out)
		return err
	})
}

// watch gives the account a certificate of the former authority. So the account stops working unless it follows its Secret.
func (r rollOut) watch() {
	current := r.clientsCA
	r.clientsCA = r.expired
	r.applyUser()
	r.clientsCA = current

	r.upgrade("watch=true")
	r.run("check --watch", "")
	r.run("groups list", `(?m)^billing `)
	r.terminate(0)
	r.deleteClaims(0)
}

func (r rollOut) renewServerCertificate() {
	r.setSecret("kcoord-server", keyPair(r.t, "tls", r.company.Sign(r.t, &x509.Certificate{
		Subject: pkix.Name{CommonName: "kcoord"}, DNSNames: []string{fullName(release), "*." + fullName(release+"-nodes"), "*.kafka.example.com"},
	})))
}

func (r rollOut) startGateways() {
	r.renewServerCertificate()
	r.upgrade()
	r.run("check", "")
}

// moveClients checks that transactions pass through the gateways while the brokers still verify them.
func (r rollOut) moveClients() {
	r.shop.start(billing, r.shop.inside, r.company.Truststore, insideServer)
	r.shop.start(reports, r.shop.outside, r.company.Truststore, outsideServers...)
	r.shop.awaitProgress()
	r.applyNetworkPolicy(r.shop.inside)
	if out, err := r.pods[0].exec("/kcoord txns take .* --yes"); err == nil || !strings.Contains(err.Error(), verification) {
		r.t.Fatalf("a take before step 5 is not refused: %v: %s", err, out)
	}
	r.applyConfig()
	r.shop.awaitProgress()
}

const withoutIDsSetting = `settings.broker\.transactional\.ids=null`

func (r rollOut) take() {
	r.upgrade(withoutIDsSetting)
	r.run("txns take .* --yes", "")
	r.run("txns list", `(?m)^billing .* kcoord$`)
	r.run("groups take .* --yes", "")
	r.expectHealth()
}

func (r rollOut) expectHealth() {
	r.t.Helper()
	r.shop.awaitProgress()
	r.run("groups list --owner kcoord", `(?ms)^billing .*^reports `)
	r.run("txns list --owner kcoord", `(?m)^billing `)
	r.run("status", "")
}

// renewSecrets replaces every Secret of the example. No pod of kcoord restarts.
func (r rollOut) renewSecrets() {
	formerUser, shopsCA, oldClusterCA := r.loginOf(r.expired, "shop"), r.clientsCA, r.clusterCA
	account := r.newLogin("kcoord")
	r.clusterCA, r.clientsCA = ssltest.NewCA(r.t, "cluster-ca v1"), ssltest.NewCA(r.t, "clients-ca v1")
	r.publishAuthorities(oldClusterCA, shopsCA)
	// This broker keeps its old certificate, and refuses the account's old login. The kubelet brings the new one late.
	r.roll(r.brokers[2])
	r.setSecret("kcoord", account.files)
	r.shop.awaitProgress()

	issuer := keyPair(r.t, "tls", r.issuer.Certificate)
	issuer["tls.crt"] = withSameKey(r.t, r.issuer)
	r.setSecret("kcoord-issuer", issuer)
	r.renewServerCertificate()
	for _, server := range outsideServers {
		r.retry("a new client at "+server, func() error { return r.readOffsets(server, r.shop.login) })
	}
	for _, b := range r.brokers {
		r.renewCertificate(b)
		r.roll(b)
		r.shop.awaitProgress()
	}
	r.publishAuthorities(nil, shopsCA)
	r.expectHealth()

	stranger := r.newLogin("stranger")
	for _, server := range []string{insideServer, outsideServers[1]} {
		r.retry("the refusal of a user without rights", func() error {
			if err := r.readOffsets(server, stranger); !errors.Is(err, kerr.GroupAuthorizationFailed) {
				return fmt.Errorf("got %w", err)
			}
			return nil
		})
		for _, l := range []login{formerUser, {user: "shop", files: map[string]string{"password": "wrong"}}} {
			if err := r.readOffsets(server, l); err == nil {
				r.t.Errorf("%s admits %v", server, l)
			}
		}
	}
}

// loginOf returns a login with a certificate of an authority, and with a wrong password.
func (r rollOut) loginOf(ca *ssltest.CA, user string) login {
	files := keyPair(r.t, "user", ca.Issue(r.t, user))
	files["password"] = "wrong"
	return login{user, files}
}

// readOffsets connects a new client. It fails unless kcoord shows the certificate that its Secret has now.
func (r rollOut) readOffsets(server string, l login) error {
	client := r.franz(server, r.secrets["kcoord-server"]["tls.crt"], l)
	defer client.Close()
	_, err := kadm.NewClient(client).FetchOffsets(r.t.Context(), reports.Name)
	return err
}
