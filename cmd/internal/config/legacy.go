package config

import (
	"regexp"
	"strings"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/topicregex"
)

const (
	legacyGroupsName  = "transaction.offset.commit.legacy.groups"
	legacyClientsName = "legacy.clients.ids"
)

var legacyPolicies = map[string]group.LegacyPolicy{"deny": group.DenyLegacy, "warn": group.WarnLegacy, "allow": group.AllowLegacy}

// legacyCommitKeys returns the keys for transactional offset commits without a member id.
func legacyCommitKeys() []Key {
	policy := choice("transaction.offset.commit.legacy", nil,
		"What kcoord does with transactional offset commits that do not name a current group member with its generation or epoch. "+
			"Consumers that use `assign()` send them, and so do clients from before KIP-447. A stale instance could commit old "+
			"offsets in this way. `deny` refuses them: the application then fails or skips the records, and may leave its transaction open. "+
			"`warn` accepts them and logs the client. `allow` accepts them like Kafka.", "deny", "warn", "allow")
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
		Name: legacyGroupsName, Allowed: "a comma-separated list of GROUP=POLICY, or empty; the policies are deny, warn and allow", form: plainList,
		Doc: "Exceptions from `transaction.offset.commit.legacy` for groups or patterns, such as `old-app=allow,reports-.*=warn`. " +
			"An exact name wins, and then the first matching pattern. Stop a refused application before you exempt its group.",
		parse: parseLegacyGroups,
	}}
}

func parseLegacyGroups(c *Config, s string) error {
	exceptions, err := parseExceptions(s)
	if err != nil {
		return err
	}
	g := &c.Group
	g.LegacyTxnCommitOf, g.LegacyTxnCommitPatterns = nil, nil
	if len(exceptions) > 0 {
		g.LegacyTxnCommitOf = map[string]group.LegacyPolicy{}
	}
	for _, e := range exceptions {
		if e.name == "" {
			return errValue
		}
		policy := legacyPolicies[e.policy]
		if id, isEscaped := unescapeGroup(e.name); isEscaped {
			g.LegacyTxnCommitOf[id] = policy
			continue
		}
		g.LegacyTxnCommitOf[e.name] = policy // store a pattern as an exact id too, because a group's id may look like a pattern
		if pattern := groupPattern(e.name); pattern != nil {
			g.LegacyTxnCommitPatterns = append(g.LegacyTxnCommitPatterns, membercheck.Pattern[group.LegacyPolicy]{Regexp: pattern, Policy: policy})
		}
	}
	return nil
}

// unescapeGroup reverses membercheck.Escape. If Escape(id) == name for some group id, it returns that id and true. kcoord
// suggests escaped ids to the operator as entries for transaction.offset.commit.legacy.groups. Such an entry may look like a
// pattern, but must count as an exact group id, so that it takes precedence over patterns.
func unescapeGroup(name string) (id string, isEscaped bool) {
	if topicregex.Check(name) != nil { // check the size first, because package regexp would compile far larger patterns than kcoord allows
		return "", false
	}
	pattern, err := regexp.Compile(name)
	if err != nil {
		return "", false
	}
	id, _ = pattern.LiteralPrefix()
	return id, membercheck.Escape(id) == name
}

// legacyClientKeys returns the keys for the request versions that Kafka 4 removed.
func legacyClientKeys() []Key {
	policy := choice("legacy.clients", func(c *Config) *string { return &c.LegacyClients },
		"What kcoord does with request versions that Kafka 4 removed (KIP-896). `allow` serves them. `warn` serves them and logs the client. "+
			"`deny` acts like Kafka 4: kcoord does not announce these versions, and closes a connection that uses one. "+
			"`kcoord clients list --old` shows the clients.", "allow", "warn", "deny")
	return []Key{policy, {
		Name: legacyClientsName, Allowed: "a comma-separated list of CLIENT-ID=POLICY, or empty; the policies are allow, warn and deny", form: plainList,
		Doc:   "Exceptions from `legacy.clients` for single client ids, such as `netscaler=allow,billing=warn`. The entry `=allow` applies to clients without an id.",
		parse: parseLegacyClients,
	}}
}

func parseLegacyClients(c *Config, s string) error {
	exceptions, err := parseExceptions(s)
	c.LegacyClientIDs = nil
	if len(exceptions) > 0 {
		c.LegacyClientIDs = map[string]string{}
	}
	for _, e := range exceptions {
		c.LegacyClientIDs[e.name] = e.policy
	}
	return err
}
