package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/internal/text/textfile"
	"github.com/kcoord/kcoord/internal/topicregex"
)

const providersKey = "config.providers"

// placeholder matches ${ALIAS:PATH:KEY} and ${ALIAS:KEY}, like Kafka's ConfigTransformer.
var placeholder = regexp.MustCompile(`\$\{([^}]*?):(?:([^}]*?):)?([^}]*?)\}`)

// providers resolves placeholders with the config providers that a properties file declares (KIP-421).
type providers struct {
	textReader
	file    map[string]string // all values of the properties file, with their placeholders
	environ []string
	parsed  map[string]map[string]string // the values in the files that placeholders have named
	size    int                          // the bytes of the files read and the values inserted so far; limited by maxProvidedBytes

	opened    map[string]*string // the text of each file that placeholders have named; nil if the file is missing
	variables int                // how many placeholders have named a variable

	allowlists     map[string]*topicregex.Regex // the compiled patterns, by the key that sets each
	allowlistsSize int
}

// missingValue explains why a provider has no value for a placeholder. Kafka then keeps the placeholder as it is.
type missingValue string

func (m missingValue) Error() string { return string(m) }

// resolve replaces the placeholders in a setting. Their values are not searched for more placeholders.
func (p *providers) resolve(s Setting) Setting {
	written := s.Value
	s.Value = placeholder.ReplaceAllStringFunc(written, func(text string) string {
		if s.err != nil {
			return text
		}
		m := placeholder.FindStringSubmatch(text)
		value, err := p.lookUp(m[1], m[2], m[3])
		if err == nil {
			err = p.count(value)
		}
		switch _, isMissing := errors.AsType[missingValue](err); {
		case err == nil:
			s.written = written
			return value
		case isMissing:
			s.unresolved = err.Error()
		default:
			s.err = fmt.Errorf("config: %s %s: config provider %s: %w", s.Key, s.Source, m[1], err)
		}
		return text
	})
	return s
}

func (p *providers) lookUp(alias, path, key string) (string, error) {
	prefix := providersKey + "." + alias
	class, hasClass := p.file[prefix+".class"]
	if !hasClass || !slices.Contains(split(p.file[providersKey], ","), alias) {
		return "", missingValue("the file does not declare its provider in config.providers, with a class") // leave the placeholder out of the error, because it may be a password that only looks like one
	}
	const kafka = "org.apache.kafka.common.config.provider."
	allowedPaths := split(p.file[prefix+".param.allowed.paths"], ",")
	switch class = strings.TrimSpace(class); class {
	case kafka + "EnvVarConfigProvider", "io.strimzi.kafka.EnvVarConfigProvider":
		if path != "" {
			return "", fmt.Errorf("a variable has no path: write ${%s:NAME}", alias)
		}
		p.variables++
		return p.fromVariable(key, prefix+".param.allowlist.pattern")
	case kafka + "FileConfigProvider":
		return p.fromFile(path, key, allowedPaths)
	case kafka + "DirectoryConfigProvider":
		return p.fromDirectory(path, key, allowedPaths)
	}
	return "", fmt.Errorf("kcoord cannot run %s: use Kafka's provider for variables, files or directories, or set the value itself", class)
}

func (p *providers) fromVariable(name, patternKey string) (string, error) {
	if _, isSet := p.file[patternKey]; isSet {
		allowlist, err := p.allowlist(patternKey)
		if err != nil {
			return "", err
		}
		if !allowlist.Match(name) {
			return "", missingValue(name + " does not match " + patternKey)
		}
	}
	for _, entry := range p.environ {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value, nil
		}
	}
	return "", missingValue("the variable " + name + " is not set")
}

// allowlist compiles the pattern of a key once, however many placeholders need it.
func (p *providers) allowlist(key string) (*topicregex.Regex, error) {
	if compiled := p.allowlists[key]; compiled != nil {
		return compiled, nil
	}
	if p.allowlistsSize += topicregex.Size(p.file[key]); p.allowlistsSize > maxAllowlistsSize {
		return nil, textfile.Exceeded("with %s, the patterns expand to more than the limit of %d characters", key, maxAllowlistsSize)
	}
	compiled, err := topicregex.Compile(p.file[key])
	if fault, ok := errors.AsType[*topicregex.Error](err); ok {
		return nil, fmt.Errorf("%s: write %s in the syntax of RE2", fault.Description, key)
	}
	p.allowlists[key] = compiled
	return compiled, err
}

func (p *providers) fromFile(file, key string, allowedPaths []string) (string, error) {
	if err := checkAllowed(file, allowedPaths); err != nil {
		return "", err
	}
	if p.parsed[file] == nil {
		text, err := p.read(file)
		if err != nil {
			return "", err
		}
		entries, err := parseEntries(file, text)
		if err != nil {
			return "", err
		}
		p.parsed[file] = map[string]string{}
		for _, e := range entries {
			p.parsed[file][e.Key] = e.Value
		}
	}
	if value, ok := p.parsed[file][key]; ok {
		return value, p.checkUTF8(value, key+" in "+file)
	}
	return "", missingValue(file + " has no key " + key)
}

func (p *providers) fromDirectory(folder, name string, allowedPaths []string) (string, error) {
	if err := checkAllowed(folder, allowedPaths); err != nil {
		return "", err
	}
	file := filepath.Join(folder, name)
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() || filepath.Base(name) != name {
		if err != nil && filepath.Base(name) == name {
			p.opened[file] = nil // it may appear later
		}
		return "", missingValue(folder + " has no file " + name)
	}
	text, err := p.read(file)
	if err != nil {
		return "", err
	}
	return strings.TrimRight(text, "\n"), p.checkUTF8(text, file) // drop final line breaks, which would cut off a quoted password in sasl.jaas.config
}

func (p *providers) read(file string) (string, error) {
	if p.size > maxProvidedBytes {
		return "", errTooMuchProvided
	}
	text, err := p.readText(file)
	if err != nil {
		return "", err
	}
	p.opened[file] = &text
	return text, p.count(text)
}

// hasChangedFile reports whether a file that the providers have read has another text now. A file that cannot be read has none.
func (p *providers) hasChangedFile() bool {
	for file, before := range p.opened {
		if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() {
			continue // another read of a pipe could wait forever
		}
		if text, _ := p.readText(file); before == nil && text != "" || before != nil && text != *before {
			return true
		}
	}
	return false
}

func (p *providers) count(text string) error {
	if p.size += len(text); p.size > maxProvidedBytes {
		return errTooMuchProvided
	}
	return nil
}

// checkAllowed applies a provider's parameter allowed.paths. Like Kafka, it follows symbolic links.
func checkAllowed(path string, allowedPaths []string) error {
	if path == "" {
		return missingValue("it names no path")
	}
	if allowedPaths == nil {
		return nil
	}
	target, err := filepath.EvalSymlinks(path)
	if err == nil {
		target, err = filepath.Abs(target)
	}
	if err != nil {
		return missingValue(readError(path, err).Error())
	}
	for _, allowed := range allowedPaths {
		if root, err := filepath.EvalSymlinks(allowed); err == nil {
			if rest, err := filepath.Rel(root, target); err == nil && filepath.IsLocal(rest) {
				return nil
			}
		}
	}
	return missingValue(path + " is not in the provider's allowed.paths")
}
