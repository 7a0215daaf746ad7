package config

import (
	"errors"
	"strings"

	"github.com/kcoord/kcoord/coordinator/group"
)

var legacyPolicies = map[string]group.LegacyPolicy{"deny": group.DenyLegacy, "warn": group.WarnLegacy, "allow": group.AllowLegacy}

// legacyCommitKeys returns the keys for transactional offset commits without a member id.
func legacyCommitKeys() []Key {
	policy := choice("transaction.offset.commit.legacy", nil,
		"What kcoord does with transactional offset commits that do not name a current group member with its generation or epoch. "+
			"Consumers that use `assign()` send them, and so do clients from before KIP-447. A stale instance could commit old "+
			"offsets in this way. `deny` refuses them, and the client aborts the transaction. `warn` accepts them and logs the client. `allow` accepts them like Kafka.", "deny", "warn", "allow")
	policy.Unsupported = false
	policy.parse = func(c *Config, s string) error {
		p, is := legacyPolicies[strings.ToLower(s)]
		if !is {
			return errValue
		}
		c.Group.LegacyTxnCommit = p
		return nil
	}
	return []Key{policy, {
		Name: "transaction.offset.commit.legacy.groups", Allowed: "a comma-separated list of GROUP=POLICY, or empty; the policies are deny, warn and allow",
		Doc:   "Exceptions from `transaction.offset.commit.legacy` for single groups, such as `old-app=allow,other=warn`.",
		parse: parseLegacyGroups,
	}}
}

func parseLegacyGroups(c *Config, s string) (err error) {
	c.Group.LegacyTxnCommitOf, err = parseExceptions(s, legacyPolicies)
	if _, hasEmptyID := c.Group.LegacyTxnCommitOf[""]; hasEmptyID {
		return errValue
	}
	return err
}

// legacyClientKeys returns the keys for the request versions that Kafka 4 removed.
func legacyClientKeys() []Key {
	policy := choice("legacy.clients", func(c *Config) *string { return &c.LegacyClients },
		"What kcoord does with request versions that Kafka 4 removed (KIP-896). `allow` serves them. `warn` serves them and logs the client. "+
			"`deny` acts like Kafka 4: kcoord does not announce these versions, and closes a connection that uses one. "+
			"`kcoord clients list --old` shows the clients.", "allow", "warn", "deny")
	return []Key{policy, {
		Name: "legacy.clients.ids", Allowed: "a comma-separated list of CLIENT-ID=POLICY, or empty; the policies are allow, warn and deny",
		Doc: "Exceptions from `legacy.clients` for single client ids, such as `netscaler=allow,billing=warn`. The entry `=allow` applies to clients without an id.",
		parse: func(c *Config, s string) (err error) {
			c.LegacyClientIDs, err = parseExceptions(s, map[string]string{"allow": "allow", "warn": "warn", "deny": "deny"})
			return err
		},
	}}
}

// errSpaces refuses "a = allow". The spaces cannot be trimmed, because an id may end with one.
var errSpaces = errors.New("remove the spaces around =")

// parseExceptions parses ID=POLICY,… It splits each entry at the last =, because an id may contain this character.
func parseExceptions[P any](s string, policies map[string]P) (map[string]P, error) {
	if s == "" {
		return nil, nil
	}
	of := map[string]P{}
	for entry := range strings.SplitSeq(s, ",") {
		entry = strings.TrimSpace(entry)
		at := strings.LastIndexByte(entry, '=')
		if at < 0 {
			return nil, errValue
		}
		if strings.TrimSpace(entry[at+1:]) != entry[at+1:] {
			return nil, errSpaces
		}
		p, is := policies[strings.ToLower(entry[at+1:])]
		if _, twice := of[entry[:at]]; !is || twice {
			return nil, errValue
		}
		of[entry[:at]] = p
	}
	return of, nil
}
