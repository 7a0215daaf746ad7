//go:build linux && kafka && full

package production

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// cluster says how a site differs from the page's example.
type cluster struct {
	// differences has pairs of a text and its replacement. They apply to the machines' files, and to the page's commands and output.
	differences []string
	settings    string     // more lines for server.properties
	listeners   []listener // for clients. The producer and billing use the first, and reports the last
}

var example = cluster{listeners: []listener{{"9093", "SASL_SSL"}}}

func (c cluster) adapt(text string) string {
	return strings.NewReplacer(c.differences...).Replace(text)
}

type listener struct{ port, protocol string }

// javaLogin returns the settings of a user, whose files are in the folder keys. A user's password is the user's name.
func (l listener) javaLogin(prefix, name, keys string) rig.Settings {
	s := rig.Settings{prefix + "security.protocol": l.protocol, prefix + "ssl.truststore.type": "PEM", prefix + "ssl.truststore.location": filepath.Join(keys, "ca.crt")}
	if l.protocol == "SSL" {
		s[prefix+"ssl.keystore.type"], s[prefix+"ssl.keystore.location"] = "PEM", filepath.Join(keys, name+".pem")
		return s
	}
	s[prefix+"sasl.mechanism"] = "SCRAM-SHA-512"
	s[prefix+"sasl.jaas.config"] = fmt.Sprintf("org.apache.kafka.common.security.scram.ScramLoginModule required username=%s password=%[1]s;", name)
	return s
}

// librdkafkaLogin is like javaLogin.
func (l listener) librdkafkaLogin(name, keys string) rig.Settings {
	s := rig.Settings{"common.security.protocol": l.protocol, "common.ssl.ca.location": filepath.Join(keys, "ca.crt")}
	if file := filepath.Join(keys, name+".pem"); l.protocol == "SSL" {
		s["common.ssl.key.location"], s["common.ssl.certificate.location"] = file, file
		return s
	}
	s["common.sasl.mechanism"], s["common.sasl.username"], s["common.sasl.password"] = "SCRAM-SHA-512", name, name
	return s
}
