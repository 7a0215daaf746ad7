package login

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
)

// module lists the settings that kcoord accepts for one Java login module. It is used for the modules that can take their
// identity from the environment. kcoord refuses all other settings: if it ignored them, it could log in with a different identity
// than a Java client would.
type module struct {
	mechanism string
	handler   string   // the usual sasl.client.callback.handler.class
	options   []string // the accepted options of sasl.jaas.config
}

// check refuses settings that kcoord cannot follow.
func (m module) check(s Settings, options map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if !slices.Contains(m.options, name) {
			return fmt.Errorf("%ssasl.jaas.config: the option %s is not supported for %s: correct or remove it", s.Prefix, name, m.mechanism)
		}
	}
	switch {
	case s.ClientCallbackHandler != "" && s.ClientCallbackHandler != m.handler:
		return fmt.Errorf("%ssasl.client.callback.handler.class=%s selects Java code, which kcoord cannot run: remove it", s.Prefix, s.ClientCallbackHandler)
	case s.Username != "" || s.Password != "":
		return fmt.Errorf("%s uses no password: remove %ssasl.username and %[2]ssasl.password", m.mechanism, s.Prefix)
	case s.JAASConfig == "" && s.KerberosPrincipal == "" && strings.Contains(os.Getenv("KAFKA_OPTS"), "java.security.auth.login.config"):
		return fmt.Errorf("kcoord does not read the JAAS file in KAFKA_OPTS: copy its entry KafkaClient to %ssasl.jaas.config, or unset KAFKA_OPTS", s.Prefix)
	}
	return nil
}
