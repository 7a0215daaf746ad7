package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/kerberos"

	"github.com/kcoord/kcoord/internal/panics"
)

// ticketAge is how long Kerberos tickets are used before the KDC is asked for new ones. It is short, because a broker refuses old
// tickets once its key has changed.
const ticketAge = 5 * time.Minute

var kerberosModule = module{
	mechanism: "GSSAPI",
	handler:   "org.apache.kafka.common.security.kerberos.KerberosClientCallbackHandler",
	options: []string{
		"principal", "useKeyTab", "keyTab", "useTicketCache", "ticketCache", "serviceName",
		"storeKey", "doNotPrompt", "renewTGT", "renewTicket", "refreshKrb5Config", "isInitiator", "client", "debug", // these have no effect
	},
}

// gssapi logs in with Kerberos. All connections share the tickets.
type gssapi struct {
	service  string
	user     kerberosUser
	patience time.Duration // see kdcPatience

	lock     chan struct{} // has an element while a login uses the fields below
	client   *client.Client
	reloadAt time.Time
	names    map[string]string // the host name in each broker's principal, by the host in its address
}

func withKerberos(s Settings, options map[string]string) (sasl.Mechanism, error) {
	if err := kerberosModule.check(s, options); err != nil {
		return nil, err
	}
	for _, pair := range []struct{ key, value, option string }{
		{"service.name", s.KerberosServiceName, "serviceName"},
		{"principal", s.KerberosPrincipal, "principal"},
		{"keytab", s.KerberosKeytab, "keyTab"},
	} {
		if other := options[pair.option]; pair.value != "" && other != "" && other != pair.value {
			return nil, fmt.Errorf("%ssasl.kerberos.%s differs from %s in %[1]ssasl.jaas.config: remove one of them", s.Prefix, pair.key, pair.option)
		}
	}
	user, err := newKerberosUser(s, options)
	if err != nil {
		return nil, err
	}
	c, err := user.newClient()
	if err != nil {
		return nil, err
	}
	user.principal = principalOf(c) // pin the principal, in case kinit later writes another user's ticket to the cache
	return &gssapi{
		service: cmp.Or(s.KerberosServiceName, options["serviceName"], "kafka"), patience: kdcPatience,
		lock: make(chan struct{}, 1), user: user, client: c, names: map[string]string{},
	}, nil
}

func (*gssapi) Name() string { return kerberosModule.mechanism }

// Authenticate asks the KDC in another goroutine, because the library cannot cancel its requests.
func (g *gssapi) Authenticate(ctx context.Context, addr string) (sasl.Session, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*endpointTimeout)
	defer cancel()
	var session sasl.Session
	var token []byte
	done := make(chan error, 1)
	select {
	case g.lock <- struct{}{}:
		go func() {
			defer func() { <-g.lock }()
			done <- panics.Try(func() (err error) {
				session, token, err = g.authenticate(ctx, addr)
				return err
			})
		}()
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return session, token, err
	case <-ctx.Done():
		return nil, nil, fmt.Errorf("the KDC has not answered (%w): check its address in krb5.conf", ctx.Err())
	}
}

func (g *gssapi) authenticate(ctx context.Context, addr string) (sasl.Session, []byte, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, nil, err
	}
	if err := g.ensureTicket(ctx, host); err != nil {
		return nil, nil, err
	}
	mechanism := kerberos.Auth{Client: g.client, Service: g.service}.AsMechanism()
	return mechanism.Authenticate(ctx, net.JoinHostPort(g.names[host], port))
}

// ensureTicket makes sure that g.client has a valid ticket for the broker on host. While the KDC is down, it keeps using old
// tickets until they expire.
func (g *gssapi) ensureTicket(ctx context.Context, host string) error {
	if time.Now().Before(g.reloadAt) {
		if name, err := g.getTicket(ctx, g.client, host, g.names[host]); err == nil {
			g.names[host] = name
			return nil
		}
	}
	err := g.reload(ctx, host)
	if _, _, isValid := g.client.GetCachedTicket(g.service + "/" + g.names[host]); err != nil && !isValid {
		return err
	}
	g.reloadAt = time.Now().Add(ticketAge)
	return nil
}

// reload reads the Kerberos configuration and credentials again, because other processes renew these files. It replaces g.client
// only if the new client gets a ticket for the broker at host.
func (g *gssapi) reload(ctx context.Context, host string) error {
	clients, err := g.user.clientsByKDC()
	if err != nil {
		return err
	}
	known := g.names[host]
	a := askInOrder(clients, g.patience, func(c *client.Client) kdcAnswer {
		c, err := kinit(c)
		if err != nil {
			return kdcAnswer{err: g.user.explain(err)}
		}
		name, err := g.getTicket(ctx, c, host, known)
		if err != nil {
			c.Destroy()
			return kdcAnswer{err: err}
		}
		return kdcAnswer{client: c, name: name}
	})
	if errors.Is(a.err, errUnknownBroker) {
		delete(g.names, host)
	}
	if a.err != nil {
		return a.err
	}
	g.client.Destroy()
	g.client, g.names[host] = a.client, a.name
	return nil
}

var errUnknownBroker = errors.New("use the host name in the broker's principal as its address, and check sasl.kerberos.service.name")

// getTicket gets a service ticket for a broker's host. It tries several names of the host until the KDC knows one, and returns
// that name. The argument known is the name from an earlier call, or empty.
func (g *gssapi) getTicket(ctx context.Context, c *client.Client, host, known string) (string, error) {
	knownName := func(context.Context, string) string { return cmp.Or(known, host) }
	var tried []string
	for _, lookUp := range []func(context.Context, string) string{knownName, reverseName, machineName} {
		name := strings.ToLower(strings.TrimSuffix(lookUp(ctx, host), "."))
		if name == "" {
			continue
		}
		principal := g.service + "/" + name
		_, _, err := c.GetServiceTicket(principal)
		if err == nil {
			return name, nil
		}
		if !strings.Contains(err.Error(), "KDC_ERR_S_PRINCIPAL_UNKNOWN") { // the library keeps only the text of an error
			return "", g.user.explain(err)
		}
		tried = append(tried, principal)
	}
	return "", fmt.Errorf("the KDC does not know %s: %w", strings.Join(tried, " or "), errUnknownBroker)
}

// reverseName looks up the host name of an IP address, as Java's clients do. It returns "" if host is not an IP address, or has
// no name.
func reverseName(ctx context.Context, host string) string {
	if names, _ := net.DefaultResolver.LookupAddr(ctx, host); len(names) > 0 {
		return names[0]
	}
	return ""
}

// machineName returns the full name of this machine if host is a loopback address, and "" otherwise. A sidecar reaches its
// broker on such an address.
func machineName(ctx context.Context, host string) string {
	if host != "localhost" && !net.ParseIP(host).IsLoopback() {
		return ""
	}
	name, _ := os.Hostname()
	if strings.Contains(name, ".") {
		return name
	}
	addresses, _ := net.DefaultResolver.LookupHost(ctx, name)
	for _, address := range addresses {
		if full := reverseName(ctx, address); strings.HasPrefix(full, name+".") {
			return full
		}
	}
	return name
}
