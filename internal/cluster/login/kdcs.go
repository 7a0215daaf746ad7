package login

import (
	"errors"
	"slices"
	"time"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/config"

	"github.com/kcoord/kcoord/internal/panics"
)

// kdcPatience is how long a login waits for a KDC before it also asks the next one. The Kerberos library itself takes up to 10 s
// to give up on a KDC.
const kdcPatience = 2 * time.Second

var errKDCDown = errors.New("check that the KDC in krb5.conf runs")

// clientsByKDC returns a client for each KDC of the user's realm, in the order of krb5.conf. Each client knows only one KDC of
// each realm, because the Kerberos library would try several KDCs in random order.
func (u kerberosUser) clientsByKDC() ([]*client.Client, error) {
	withAll, err := u.newClient()
	if err != nil {
		return nil, err
	}
	realms, own := withAll.Config.Realms, withAll.Credentials.Domain()
	count := 1 // if krb5.conf does not list the realm, one client finds the KDCs through DNS
	if i := slices.IndexFunc(realms, func(r config.Realm) bool { return r.Realm == own }); i >= 0 {
		count = len(realms[i].KDC)
	}
	var clients []*client.Client
	for i := range count {
		c, err := u.newClient()
		if err != nil {
			return nil, err
		}
		for j, r := range c.Config.Realms {
			c.Config.Realms[j].KDC = []string{r.KDC[i%len(r.KDC)]}
		}
		clients = append(clients, c)
	}
	if slices.ContainsFunc(realms, func(r config.Realm) bool { return r.Realm != own && len(r.KDC) > 1 }) {
		// A login to a broker in another realm needs two KDCs: one in the user's realm, and one in the broker's realm. Each
		// client above knows one such pair, and some pairs may have no client. So add a client that knows all KDCs.
		clients = append(clients, withAll)
	}
	return clients, nil
}

// kdcAnswer is either an error, or a client with a ticket for a broker.
type kdcAnswer struct {
	client *client.Client
	name   string // the host name in the broker's principal
	err    error
}

// askInOrder tries the clients in order, and returns the first answer from a KDC. It also stops if a KDC refuses the login,
// because more attempts could lock the account.
func askInOrder(clients []*client.Client, patience time.Duration, ask func(*client.Client) kdcAnswer) (last kdcAnswer) {
	answers, done := make(chan kdcAnswer), make(chan struct{})
	defer close(done)
	attempt := func(c *client.Client) {
		var a kdcAnswer
		if err := panics.Catch(func() { a = ask(c) }); err != nil {
			a.err = err
		}
		select {
		case answers <- a:
		case <-done:
			if a.client != nil {
				a.client.Destroy()
			}
		}
	}
	for started, failed := 0, 0; failed < len(clients); {
		if started < len(clients) {
			go attempt(clients[started])
			started++
		}
		select {
		case last = <-answers:
			if !errors.Is(last.err, errKDCDown) {
				return last
			}
			failed++
		case <-time.After(patience):
		}
	}
	return last
}
