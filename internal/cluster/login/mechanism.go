package login

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

const supported = "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI or AWS_MSK_IAM"

// Mechanism returns the mechanism that the settings describe. It is safe for concurrent use.
func Mechanism(s Settings) (sasl.Mechanism, error) {
	options, err := parseJAAS(s.JAASConfig)
	if err != nil {
		return nil, fmt.Errorf(`%ssasl.jaas.config %w: use the form 'MODULE required NAME="VALUE" ...;'`, s.Prefix, err)
	}
	switch name := s.MechanismName(); name {
	case "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512":
		return withPassword(name, s, options)
	case "OAUTHBEARER":
		return withToken(s, options)
	case "GSSAPI":
		return withKerberos(s, options)
	case "AWS_MSK_IAM":
		return withIAM(s, options)
	case "":
		return nil, fmt.Errorf("%ssasl.mechanism is missing: set it to %s", s.Prefix, supported)
	}
	return nil, fmt.Errorf("%ssasl.mechanism=%s is not supported for kcoord's own connections: use %s", s.Prefix, s.Mechanism, supported)
}

func withPassword(name string, s Settings, options map[string]string) (sasl.Mechanism, error) {
	user, password := cmp.Or(s.Username, options["username"]), cmp.Or(s.Password, options["password"])
	if user == "" || password == "" {
		return nil, fmt.Errorf("%s needs a username and a password: set them in %[2]ssasl.jaas.config, or set %[2]ssasl.username and %[2]ssasl.password", name, s.Prefix)
	}
	if name == "PLAIN" {
		return plain.Auth{User: user, Pass: password}.AsMechanism(), nil
	}
	auth := scram.Auth{User: user, Pass: password, IsToken: strings.EqualFold(options["tokenauth"], "true")}
	if name == "SCRAM-SHA-256" {
		return auth.AsSha256Mechanism(), nil
	}
	return auth.AsSha512Mechanism(), nil
}
