package config

import (
	"strings"

	"github.com/kcoord/kcoord/internal/text/textfile"
	"github.com/kcoord/kcoord/internal/topicregex"
)

// These limits apply to a configuration file, in addition to the limits in textfile.Settings. docs/reference/limits.md lists the
// ones that users may reach.
const (
	maxKeys        = 10_000
	maxKeyBytes    = 1000 // for a nested key in YAML, this includes its parent keys
	maxYAMLEntries = 200_000
	// maxProvidedBytes limits the total size of the files that config providers read plus the values that they insert.
	maxProvidedBytes = 16 << 20
	// maxAllowlistsSize limits the total size of the allowlist patterns of all config providers, as topicregex.Size measures it.
	maxAllowlistsSize = 30_000

	maxAddresses = 2000
	maxRules     = 20_000
	maxRulesSize = 1_000_000 // limits the total size of a list's patterns, as topicregex.Size measures it
)

var (
	errTooManyKeys     = textfile.Exceeded("the file has more than the limit of %d keys", maxKeys)
	errKeyTooLong      = textfile.Exceeded("a key is longer than the limit of %d bytes", maxKeyBytes)
	errTooMuchProvided = textfile.Exceeded("the placeholders' files and values are larger than the limit of %d MiB", maxProvidedBytes>>20)
)

// checkListSize limits the size of lists that are expensive to process: patterns must be compiled, and addresses must be compared
// in pairs.
func (k *Key) checkListSize(list string) error {
	if k.form == addressList && strings.Count(list, ",") >= maxAddresses {
		return textfile.Exceeded("the list has more than the limit of %d addresses", maxAddresses)
	}
	var splitRules func(string) []string
	switch k.Name {
	case lagRulesName:
		splitRules = splitPatterns
	case legacyGroupsName, legacyClientsName:
		splitRules = splitExceptions
	default:
		return nil
	}
	if strings.Count(list, "=") > maxRules {
		return textfile.Exceeded("the list has more than the limit of %d entries", maxRules)
	}
	size := 0
	for _, rule := range splitRules(list) {
		pattern, _ := cutRule(rule)
		if size += topicregex.Size(pattern); size > maxRulesSize {
			return textfile.Exceeded("the names and patterns expand to more than the limit of %d characters", maxRulesSize)
		}
	}
	return nil
}
