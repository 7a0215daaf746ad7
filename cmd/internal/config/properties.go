package config

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/config/properties"
	"github.com/kcoord/kcoord/internal/topicregex"
)

// PropertiesFile is a file in the format of java.util.Properties, like the broker's server.properties.
type PropertiesFile struct {
	Name    string
	Entries []properties.Entry // the last entry for each key, with unresolved placeholders

	providers providers
}

// OpenProperties reads a file. Its config providers find their variables in environ.
func OpenProperties(file string, environ []string) (*PropertiesFile, error) {
	return textReader{}.openProperties(file, environ)
}

func (r textReader) openProperties(file string, environ []string) (*PropertiesFile, error) {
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
		parsed: map[string]map[string]string{}, opened: map[string]*string{}, allowlists: map[string]*topicregex.Regex{},
	}
	for _, e := range entries {
		p.file[e.Key] = e.Value
	}
	return &PropertiesFile{Name: file, Entries: entries, providers: p}, nil
}

func (f *PropertiesFile) setting(e properties.Entry) Setting {
	return Setting{Key: e.Key, Value: e.Value, Source: fmt.Sprintf("in %s line %d", f.Name, e.Line), properties: true, isFromFile: true}
}

func (f *PropertiesFile) resolve(s Setting) Setting {
	s.err = f.providers.checkUTF8(s.Value, "config: "+s.Key+" "+s.Source)
	return f.providers.resolve(s)
}

// Resolve returns an entry's value after replacing its placeholders. It fails if a placeholder has no value.
func (f *PropertiesFile) Resolve(e properties.Entry) (value string, isFromVariable bool, _ error) {
	before := f.providers.variables
	s := f.resolve(f.setting(e))
	if s.err == nil && s.unresolved != "" {
		s.err = fmt.Errorf("config: %s %s has a placeholder without a value, because %s", s.Key, s.Source, s.unresolved)
	}
	return strings.TrimSpace(s.Value), f.providers.variables > before, s.err
}

// ProviderFiles returns the files that the config providers have read so far.
func (f *PropertiesFile) ProviderFiles() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.providers.opened)), func(file string) bool { return f.providers.opened[file] == nil })
}

// readProperties opens a file, and returns its settings.
func (r textReader) readProperties(file string, environ []string, isUsed func(key string) bool) ([]Setting, error) {
	f, err := r.openProperties(file, environ)
	if err != nil {
		return nil, err
	}
	return f.settings(isUsed), nil
}

// settings returns the settings of the file. It checks the encoding and resolves placeholders only for the keys that isUsed
// selects, so that kcoord opens none of the broker's other secrets.
func (f *PropertiesFile) settings(isUsed func(key string) bool) (all []Setting) {
	for _, e := range f.Entries {
		if e.Key == providersKey || strings.HasPrefix(e.Key, providersKey+".") {
			continue
		}
		s := f.setting(e)
		if isUsed(s.Key) {
			s = f.resolve(s)
		}
		all = append(all, s)
	}
	return all
}

// Reference returns the placeholder with which a setting in YAML takes its value from a key of the properties file.
func Reference(key string) string { return "${properties:" + key + "}" }

var reference = regexp.MustCompile(`^\$\{properties:([\w.-]+)\}$`)

// referencedKeys returns the keys of the properties file from which a setting takes its value. As in Kafka, a listener's key
// falls back to the general one.
func referencedKeys(s Setting) []string {
	if m := reference.FindStringSubmatch(s.Value); m != nil {
		return []string{m[1], prefixOfListener.ReplaceAllString(m[1], "")}
	}
	return nil
}

// followReferences resolves the settings in yaml that refer to a key of the properties file. It replaces each reference with the
// value of that key.
func followReferences(yaml, properties []Setting) {
	for i, s := range yaml {
		keys, at := referencedKeys(s), -1
		for _, key := range keys {
			if at < 0 {
				at = slices.IndexFunc(properties, func(p Setting) bool { return p.Key == key })
			}
		}
		switch k, _ := findKey(s.Key); {
		case keys == nil:
		case at >= 0:
			p := properties[at]
			yaml[i].Value, yaml[i].written, yaml[i].unresolved, yaml[i].err = strings.TrimSpace(p.Value), s.Value, p.unresolved, p.err
		case k != nil && k.Name == keys[1] && properties != nil: // the properties file lacks the referenced key, so use that key's default, as the broker does
			yaml[i].Value, yaml[i].written, yaml[i].unresolved = k.Default, s.Value, ""
		default:
			yaml[i].err = fmt.Errorf("config: %s %s refers to %s, but no properties file sets that key: correct the reference, or write the value itself", s.Key, s.Source, keys[0])
		}
	}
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

// IsReadFromProperties reports whether kcoord reads a key from the broker's properties file.
func IsReadFromProperties(key string) bool {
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
