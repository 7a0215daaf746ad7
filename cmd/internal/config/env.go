package config

import (
	"regexp"
	"strings"
)

const (
	envPrefix     = "KCOORD_"
	inEnvironment = "in the environment as " // begins the Source of a setting
)

// serviceLink matches the variables that Kubernetes sets for services whose names begin with kcoord. They are never
// misspelt settings.
var serviceLink = regexp.MustCompile(`^KCOORD_(.*_)?(SERVICE_(HOST|PORT(_.*)?)|PORT(_\d+_(TCP|UDP|SCTP).*)?)$`)

// commandVariable matches the variables of the commands that call the admin API. They are not settings.
var commandVariable = regexp.MustCompile(`^KCOORD_(TOKEN|TLS(_CA|_CERT|_KEY|_PASSWORD)?)$`)

// fromEnv returns the settings in the environment. KCOORD_GROUP_MAX_SIZE sets group.max.size.
func fromEnv(environ []string) []Setting {
	var all []Setting
	for _, e := range environ {
		name, value, _ := strings.Cut(e, "=")
		if !strings.HasPrefix(name, envPrefix) || commandVariable.MatchString(name) {
			continue
		}
		key := strings.ToLower(strings.ReplaceAll(name[len(envPrefix):], "_", "."))
		all = append(all, Setting{Key: key, Value: value, Source: inEnvironment + name})
	}
	return all
}

// variable returns the name of the environment variable that a setting is from, or "".
func (s Setting) variable() string {
	if name, ok := strings.CutPrefix(s.Source, inEnvironment); ok {
		return name
	}
	return ""
}
