package config

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/kcoord/kcoord/internal/text/textfile"
	"github.com/kcoord/kcoord/internal/text/yamltext"
)

// readYAML reads a YAML file. Keys may be nested at their dots: "group: {max: {size: 20}}" is the same as
// "group.max.size: 20". It decodes the file to a yaml.Node, because this type keeps line numbers and the original text
// of numbers.
func (r textReader) readYAML(file string) ([]Setting, error) {
	text, err := r.readText(file)
	if err != nil {
		return nil, fmt.Errorf("config: %w", err)
	}
	if r.isLenient {
		text = bareStar.ReplaceAllString(text, "$1'$2'$3")
	}
	settings, err := parseYAML(file, text)
	if err != nil && !textfile.IsExceeded(err) && isClientText(text) {
		return nil, errors.New("config: " + misplacedClientFile(file, "--config"))
	}
	for i, s := range settings {
		settings[i].err = r.checkUTF8(s.Value, "config: "+s.Key+" "+s.Source)
	}
	return settings, err
}

// isClientText reports whether a text is the properties file of a Kafka client.
func isClientText(text string) bool {
	var settings []Setting
	for line := range strings.Lines(text) {
		if key, _, ok := strings.Cut(line, "="); ok && len(settings) < maxKeys {
			settings = append(settings, Setting{Key: strings.TrimSpace(key)})
		}
	}
	return isClientFile(settings)
}

// bareStar matches a value such as *=0.0.0.0:9200. YAML refuses it without quotes, and its error does not say why.
var bareStar = regexp.MustCompile(`(?m)^( *(?:[\w.-]+:|-) +)(\*(?:[=.:][^#'\n]*?)?)( +#.*| *)$`)

var errBareStar = errors.New("begins with *: put it in quotes")

func parseYAML(file, text string) ([]Setting, error) {
	y := yamlFile{name: file, lines: map[string]int{}}
	for decoder := yamltext.NewDecoder([]byte(text), maxYAMLEntries); ; {
		var doc yaml.Node
		switch err := decoder.Decode(&doc); {
		case errors.Is(err, io.EOF):
			return y.settings, nil
		case textfile.IsExceeded(err):
			return nil, fmt.Errorf("config: %s: %w", file, err)
		case err != nil:
			return nil, y.parseError(text, err)
		case isNull(doc.Content[0]): // the document has only comments
		case y.settings != nil:
			return nil, y.errorAt(&doc, "the file has a second document: put all settings into one")
		default:
			if err := y.flatten("", doc.Content[0]); err != nil {
				return nil, err
			}
		}
	}
}

func isNull(n *yaml.Node) bool { return n.Tag == "!!null" }

// isSection reports whether a key only groups other keys, as "group" does for "group.max.size".
func isSection(key string) bool {
	k, _ := findKey(key)
	key = prefixOfListener.ReplaceAllString(key+".", "")
	return k == nil && (key == listenerPrefix || slices.ContainsFunc(table, func(k Key) bool { return strings.HasPrefix(k.Name, key) }))
}

type yamlFile struct {
	name     string
	settings []Setting
	lines    map[string]int // line of each key
	keys     int            // the number of keys so far, including those of sections
}

// flatten adds all settings in a node. The parameter prefix is the node's own key, with which the keys of these
// settings begin.
func (y *yamlFile) flatten(prefix string, n *yaml.Node) error {
	for n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if len(prefix) > maxKeyBytes {
		return y.errorAt(n, "%w", errKeyTooLong)
	}
	switch n.Kind {
	case yaml.MappingNode:
		if k, _ := findKey(prefix); k != nil && pairSigns[k.Name] != "" {
			return y.addList(prefix, n, []*yaml.Node{n})
		}
		for i := 0; i+1 < len(n.Content); i += 2 {
			if y.keys++; y.keys > maxKeys {
				return y.errorAt(n.Content[i], "%w", errTooManyKeys)
			}
			if n.Content[i].Tag == "!!merge" {
				return y.errorAt(n.Content[i], "merge keys (<<) are not supported: repeat the keys, or use an alias for the whole section")
			}
			key := n.Content[i].Value
			if prefix != "" {
				key = prefix + "." + key
			}
			if err := y.flatten(key, n.Content[i+1]); err != nil {
				return err
			}
		}
	case yaml.SequenceNode:
		return y.addList(prefix, n, n.Content)
	case yaml.ScalarNode:
		if prefix == "" {
			return y.errorAt(n, "the file must be YAML with keys and values, for example \"listen: 127.0.0.1:9092\"")
		}
		if !strings.HasPrefix(n.Tag, "!!") || n.Anchor != "" && n.Value == "" { // YAML has read the first word as a tag or an anchor, and dropped it from the value
			return y.errorAt(n, "the value of %s begins with ! or &: put it in quotes", ShownKey(prefix))
		}
		if !isNull(n) {
			return y.add(prefix, n.Value, n)
		}
		if !isSection(prefix) { // an empty section sets nothing, because all its keys may be commented out
			return y.add(prefix, "", n)
		}
	}
	return nil
}

// pairSigns maps each list that may be written as a YAML map to the character that separates the two parts of its entries.
var pairSigns = map[string]string{
	legacyGroupsName: "=", legacyClientsName: "=", lagRulesName: "=", "gateway.listen": "=", "gateway.advertise": "=",
	"listener.security.protocol.map": ":", "max.connections.per.ip.overrides": ":", "quorum.voters": "@",
}

// addList adds the items of the YAML list n as one setting. Each item is a plain value. For the keys in pairSigns, an item may
// also be a map of plain values.
func (y *yamlFile) addList(key string, n *yaml.Node, items []*yaml.Node) error {
	k, _ := findKey(key)
	isNested := func(n *yaml.Node) bool { return n.Kind != yaml.ScalarNode }
	var entries []string
	for _, item := range items {
		switch {
		case !isNested(item):
			entries = append(entries, item.Value)
		case k == nil || pairSigns[k.Name] == "" || item.Kind != yaml.MappingNode || slices.ContainsFunc(item.Content, isNested):
			return y.errorAt(item, "the items of %s must be plain values", ShownKey(key))
		default:
			for pair := range slices.Chunk(item.Content, 2) {
				entries = append(entries, pair[0].Value+pairSigns[k.Name]+pair[1].Value)
			}
		}
	}
	switch {
	case k == nil || len(entries) < 2:
	case k.form == onePattern:
		return y.add(key, anyOf(entries), n)
	case k.Name == nodePrincipalsKey: // a principal may contain commas
		return y.add(key, strings.Join(entries, ";"), n)
	case !k.form.isList():
		return y.errorAt(n, "%s has a list of values: set only one", key)
	}
	return y.add(key, strings.Join(entries, ","), n)
}

// anyOf joins regular expressions. Parentheses keep a flag such as (?i) from reaching the later ones.
func anyOf(patterns []string) string {
	for i, p := range patterns {
		if strings.Contains(p, "(?") || strings.Contains(p, `\Q`) {
			patterns[i] = "(?:" + p + ")"
		}
	}
	return strings.Join(patterns, "|")
}

// variable matches the placeholders of config providers and of shells.
var variable = regexp.MustCompile(`\$\{\w[^}]*\}`)

// add adds a setting. It refuses duplicate keys, because with nested keys it is not obvious which one comes last.
func (y *yamlFile) add(key, value string, n *yaml.Node) error {
	_, name := findKey(key)
	if line, duplicate := y.lines[name]; duplicate {
		return y.errorAt(n, "%s was already set in line %d", ShownKey(key), line)
	}
	y.lines[name] = n.Line
	// A relative path is relative to the folder of the YAML file.
	if isPath(key) && value != "" && value[0] != '~' && value[0] != '$' && !filepath.IsAbs(value) {
		value = filepath.Join(filepath.Dir(y.name), value)
	}
	s := Setting{Key: key, Value: value, Source: fmt.Sprintf("in %s line %d", y.name, n.Line), isFromFile: true}
	if variable.MatchString(value) {
		s.unresolved = "placeholders work only in a properties file"
	}
	y.settings = append(y.settings, s)
	return nil
}

// bareIPv6 matches an address such as [::1]:9092 without quotes, which YAML takes for a list.
var bareIPv6 = regexp.MustCompile(`(?m)^[^#\n]*[:-] +\[[[:xdigit:]:]+\]:`)

func (y *yamlFile) parseError(text string, err error) error {
	if at := bareIPv6.FindStringIndex(text); at != nil {
		return fmt.Errorf("config: %s line %d has an IPv6 address: put it in quotes", y.name, 1+strings.Count(text[:at[0]], "\n"))
	}
	if at := bareStar.FindStringSubmatchIndex(text); at != nil {
		line, key := 1+strings.Count(text[:at[0]], "\n"), strings.TrimSpace(text[at[2]:at[3]])
		return fmt.Errorf("config: %s line %d: the value after %.100q %w", y.name, line, key, errBareStar)
	}
	if line := yamltext.FalseSpace(text); line > 0 {
		return fmt.Errorf("config: %s line %d has a tab or a no-break space: replace it with spaces", y.name, line)
	}
	if strings.Contains(err.Error(), "unknown anchor") { // the error quotes the value, which may be a password
		return fmt.Errorf("config: %s: a value begins with *, but names no anchor: put the value in quotes", y.name)
	}
	return fmt.Errorf("config: %s: %s", y.name, strings.ReplaceAll(strings.TrimPrefix(err.Error(), "yaml: "), "\n", " "))
}

func (y *yamlFile) errorAt(n *yaml.Node, format string, args ...any) error {
	return fmt.Errorf("config: %s line %d: %w", y.name, n.Line, fmt.Errorf(format, args...))
}
