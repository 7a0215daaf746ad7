package config

import (
	"strings"

	"github.com/kcoord/kcoord/internal/text/textfile"
	"github.com/kcoord/kcoord/internal/topicregex"
)

// The limits of a file with settings, in addition to textfile.Settings. docs/reference/limits.md lists those that users may reach.
const (
	maxKeys        = 10_000
	maxKeyBytes    = 1000 // in YAML, together with the keys above it
	maxYAMLEntries = 200_000
	// maxProvidedBytes limits the files that config providers read and the values that they insert, together.
	maxProvidedBytes = 16 << 20
	// maxAllowlistsSize limits the patterns of all config providers together. See topicregex.Size.
	maxAllowlistsSize = 30_000

	maxAddresses = 2000
	maxRules     = 20_000
	maxRulesSize = 1_000_000 // see topicregex.Size
)

var (
	errTooManyKeys     = textfile.Exceeded("the file has more than the limit of %d keys", maxKeys)
	errKeyTooLong      = textfile.Exceeded("a key is longer than the limit of %d bytes", maxKeyBytes)
	errTooMuchProvided = textfile.Exceeded("the placeholders' files and values are larger than the limit of %d MiB", maxProvidedBytes>>20)
)

// checkListSize limits the lists that cost far more than their bytes: patterns are compiled, and addresses are compared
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
