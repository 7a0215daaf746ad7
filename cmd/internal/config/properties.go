package config

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/properties"
	"github.com/kcoord/kcoord/internal/topicregex"
)

// readProperties reads a file in the format of java.util.Properties, like the broker's server.properties. It checks the
// encoding and resolves placeholders only for the keys that isUsed selects, so that kcoord opens none of the broker's secrets.
func (r textReader) readProperties(file string, environ []string, isUsed func(key string) bool) ([]Setting, error) {
	text, err := r.readText(file)
	if err != nil {
		return nil, fmt.Errorf("config: %w", err)
	}
	entries, err := parseEntries(file, text)
	if err != nil {
		return nil, fmt.Errorf("config: %w", err)
	}
	if len(entries) > maxKeys {
		return nil, fmt.Errorf("config: %s: %w", file, errTooManyKeys)
	}
	p := providers{
		textReader: r, file: map[string]string{}, environ: environ,
		parsed: map[string]map[string]string{}, allowlists: map[string]*topicregex.Regex{},
	}
	for _, e := range entries {
		p.file[e.Key] = e.Value
	}
	var all []Setting
	for _, e := range entries {
		if e.Key == providersKey || strings.HasPrefix(e.Key, providersKey+".") {
			continue
		}
		s := Setting{Key: e.Key, Value: e.Value, Source: fmt.Sprintf("in %s line %d", file, e.Line), properties: true, isFromFile: true}
		if isUsed(s.Key) {
			s.err = r.checkUTF8(s.Value, "config: "+s.Key+" "+s.Source)
			s = p.resolve(s)
		}
		all = append(all, s)
	}
	return all, nil
}

// parseEntries returns the last entry for each key of a properties file.
func parseEntries(file, text string) ([]properties.Entry, error) {
	entries, err := properties.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s %w", file, err)
	}
	last := map[string]int{}
	for _, e := range entries {
		last[e.Key] = e.Line
	}
	return slices.DeleteFunc(entries, func(e properties.Entry) bool { return e.Line != last[e.Key] }), nil
}

func readError(file string, err error) error {
	if pe := (*os.PathError)(nil); errors.As(err, &pe) {
		err = pe.Err // without the path, which the message already contains
	}
	return fmt.Errorf("cannot read %s: %w", file, err)
}

// isReadFromProperties reports whether kcoord reads a key from the broker's properties file.
func isReadFromProperties(key string) bool {
	k, _ := findKey(key)
	return k != nil && !isBrokerKey(key)
}

// checkClientLogin fails if the properties file of a Kafka client chooses SASL, but lacks the mechanism or the password.
func checkClientLogin(u Upstream, file string) error {
	switch s, mechanism := u.SASL, u.SASL.MechanismName(); {
	case !u.Protocol.HasSASL():
	case mechanism == "":
		return fmt.Errorf("sasl.mechanism is missing in %s: set it to PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI or AWS_MSK_IAM", file)
	case mechanism != "PLAIN" && !strings.HasPrefix(mechanism, "SCRAM-"), s.JAASConfig != "":
	case s.Username != "" && s.Password == "":
		return fmt.Errorf("sasl.password is missing in %s: set it to the password of sasl.username", file)
	case s.Username == "" && s.Password != "":
		return fmt.Errorf("sasl.username is missing in %s: set it to the user of sasl.password", file)
	case s.Username == "":
		return fmt.Errorf("sasl.jaas.config is missing in %s: set it, or set sasl.username and sasl.password as for librdkafka", file)
	}
	return nil
}
