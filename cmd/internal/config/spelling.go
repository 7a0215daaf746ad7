package config

import (
	"cmp"
	"regexp"
	"slices"
)

// Spelling lets error messages use the user's own keys. It maps each key of the account, as packages ssl, login and upstream name
// it, to the key that the user has written or would have to add. A nil Spelling changes nothing.
type Spelling map[string]string

// keyOrPath matches a whole word, so that Text does not replace a key that is only a part of a longer key or of a path. The key
// of a JAAS entry and the TLS option after it ("sasl.jaas.config: ssl.…") match as one word.
var keyOrPath = regexp.MustCompile(`(?:[\w.]*jaas\.config: ssl)?[\w./-]*[\w*]`)

// Text replaces each key in a message with the name that the user writes for that key.
func (s Spelling) Text(message string) string {
	return keyOrPath.ReplaceAllStringFunc(message, func(word string) string { return cmp.Or(s[word], word) })
}

// Wrap returns an error whose message names the keys as the user writes them. It returns nil if err is nil.
func (s Spelling) Wrap(err error) error {
	if err == nil || s == nil {
		return err
	}
	return spelledError{err, s.Text(err.Error())}
}

type spelledError struct {
	cause error
	text  string
}

func (e spelledError) Error() string { return e.text }
func (e spelledError) Unwrap() error { return e.cause }

// spellKeys sets account.Spelling, which holds the names that error messages use for the account's keys. A key that is set keeps
// the user's name for it. An unset key gets the name that it would have in the file or flag that sets the security protocol,
// because the user would add the key there.
func (f *clientFile) spellKeys(account *Upstream, settings map[string]Setting) {
	protocol, hasProtocol := settings[accountPrefix+protocolKey]
	isInFile := protocol.clientKey != ""
	if !hasProtocol { // guess where the user would add keys: in a client file, unless there is none and kcoord's own file sets the servers
		isInFile = f.name != "" || !settings[accountPrefix+serversKey].isFromFile
	}
	spelling := Spelling{}
	for _, key := range clientKeys() {
		name := accountPrefix + key
		if s, isSet := settings[name]; isSet {
			name = cmp.Or(s.clientKey, name)
		} else if isInFile {
			name = f.keyToAdd(key)
		}
		spelling[key], spelling[accountPrefix+key] = name, name
	}
	if meaningOf(spelling[jaasKey]).options != nil { // several librdkafka keys make up the JAAS entry, so no single one can stand for it
		spelling[jaasKey] = jaasKey
		spelling[jaasKey+": ssl.truststore.location"] = "https.ca.location"
		spelling[jaasKey+": ssl.truststore.certificates"] = "https.ca.pem"
	}
	if isInFile {
		spelling[accountPrefix+"*"] = "--command-config"
		account.SSL.Prefix, account.SASL.Prefix = "", ""
	}
	if name := spelling["ssl.keystore.location"]; f.isSet[name] {
		spelling["ssl.keystore"] = name
	}
	account.Spelling = spelling
}

// keyToAdd returns the name under which the user should add a key to the file. If the file is for librdkafka, that is
// librdkafka's name, because librdkafka refuses Java's keys.
func (f *clientFile) keyToAdd(key string) string {
	hasUsername := slices.ContainsFunc(f.entries, func(s Setting) bool { return s.Key == "sasl.username" }) // only librdkafka has this key
	if !hasUsername && !slices.ContainsFunc(clientAliases, func(a clientAlias) bool { return f.isSet[a.name] }) {
		return key
	}
	for _, a := range clientAliases {
		if a.key == key && a.options == nil && f.rivalOf(a) == "" {
			return a.name
		}
	}
	return key
}
