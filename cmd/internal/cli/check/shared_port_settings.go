package check

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
)

// brokersTLS checks that kcoord's TLS listeners can replace those of the running broker. It uses the broker's live settings,
// which may differ from its properties file.
func (c *checker) brokersTLS(of kadm.ResourceConfig) {
	values, isDynamic := valuesOf(of), map[string]bool{}
	for _, e := range of.Configs {
		isDynamic[e.Key] = e.Source == kmsg.ConfigSourceDynamicBrokerConfig || e.Source == kmsg.ConfigSourceDynamicDefaultBrokerConfig
	}
	overriding := []string{"listeners", "listener.security.protocol.map"}
	for name, address := range sidecars.ListenersOf(values).Advertised {
		i := slices.IndexFunc(c.config.Listeners, func(l config.Listener) bool { return advertisedBy(l) == address || l.Name == name })
		if i < 0 || !c.config.Listeners[i].Protocol.HasTLS() {
			continue
		}
		l, prefix := c.config.Listeners[i], "listener.name."+strings.ToLower(name)+"."
		if err := l.CheckClientAuth(name, values); err != nil {
			c.add(Fail, "kcoord admits clients without a certificate: %v. Set up mutual TLS in kcoord (%s#set-up-mutual-tls).", err, securityPage)
		}
		if !c.hasNotMoved(l) {
			continue
		}
		if key := prefix + "ssl.keystore.location"; values[key] != l.SSL.KeystoreLocation {
			overriding = append(overriding, key)
		}
		if l.SSL.ChecksClients() {
			overriding = append(overriding, prefix+"ssl.truststore.location")
		}
	}
	overriding = slices.DeleteFunc(overriding, func(key string) bool { return !isDynamic[key] })
	if c.unmoved != nil && len(overriding) > 0 {
		slices.Sort(overriding)
		c.add(Fail, "These settings of the broker were changed with kafka-configs, so its move would cut off its clients: %s. "+
			"Put their values into server.properties, restart the broker, and delete them with kafka-configs.", strings.Join(overriding, ", "))
	}
}
