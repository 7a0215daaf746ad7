package setup

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/properties"
)

// line is an entry of server.properties that changes when the broker's listeners move to loopback.
type line struct {
	Key    string `json:"key"`
	Move   string `json:"move"`
	Back   string `json:"back"`   // the value before the move
	WasSet bool   `json:"wasSet"` // if false, the file did not set the key, and Back is the value that applied by default
}

// lines returns the edits of server.properties that move the broker's listeners to a loopback address. issuer is the PEM
// certificate of the authority with which kcoord signs certificates on behalf of clients.
func (b *broker) lines(issuer string) (all []line) {
	add := func(key, move, implied string) {
		v := b.get(key)
		all = append(all, line{Key: key, Move: move, Back: cmp.Or(strings.TrimSpace(v.Value), implied), WasSet: v.Line != 0})
	}
	bound, advertised, protocols := slices.Clone(b.listeners), slices.Clone(b.advertised), slices.Clone(b.protocols)
	for _, l := range b.taken {
		hasName := func(e endpoint) bool { return e.name == l.name }
		bound[slices.IndexFunc(bound, hasName)].text = l.name + "://" + l.loopback.String()
		full := endpoint{l.name, l.advertised, l.name + "://" + l.advertised.String()}
		if i := slices.IndexFunc(advertised, hasName); i < 0 {
			advertised = append(advertised, full)
		} else if advertised[i].Host == "" {
			advertised[i] = full
		}
		protocols[slices.IndexFunc(protocols, func(p [2]string) bool { return p[0] == l.name })][1] = string(l.hop())
	}
	add(listenersKey, joinEndpoints(bound), joinEndpoints(b.listeners))
	if b.get(advertisedKey).text == "" || !slices.Equal(advertised, b.advertised) {
		add(advertisedKey, joinEndpoints(advertised), joinEndpoints(b.advertised))
	}
	if !slices.Equal(protocols, b.protocols) {
		add(protocolsKey, joinProtocols(protocols), joinProtocols(b.protocols))
	}
	if overrides := b.overridesAfterMove(); overrides != "" {
		add(overridesKey, overrides, "")
	}
	for _, l := range b.taken {
		if file := l.tlsValue(truststoreKey); file.text != "" {
			add(l.ownKey(truststoreKey), b.loopbackTruststore(l), file.Value)
		} else if text := l.tlsValue(trustedTextKey); text.text != "" {
			add(l.ownKey(trustedTextKey), text.Value+"\n"+strings.TrimSpace(issuer), text.Value)
		}
	}
	return all
}

const overridesKey = "max.connections.per.ip.overrides"

// overridesAfterMove returns the per-address overrides that lift the broker's connection limit for loopback, because all clients
// will come from there. kcoord itself applies the limits for the clients' real addresses. The result is empty if loopback has no
// limit.
func (b *broker) overridesAfterMove() string {
	all := list(b.get(overridesKey).text)
	others := slices.DeleteFunc(slices.Clone(all), func(entry string) bool {
		host, _ := config.SplitOverride(entry)
		return isLoopback(host)
	})
	if b.get("max.connections.per.ip").text == "" && len(others) == len(all) {
		return ""
	}
	return strings.Join(append(others, "127.0.0.1:2147483647"), ",")
}

// loopbackTruststore returns the path of the trust store that the broker uses after it has moved to loopback. That store also
// trusts the certificates that kcoord issues. The file is next to the broker's properties file, because the broker cannot read
// /etc/kcoord.
func (b *broker) loopbackTruststore(l listener) string {
	return filepath.Join(filepath.Dir(b.file.Name), "kcoord-"+strings.ToLower(l.name)+".truststore")
}

func joinEndpoints(all []endpoint) string {
	return join(all, ",", func(e endpoint) string { return e.text })
}

func joinProtocols(all [][2]string) string {
	return join(all, ",", func(p [2]string) string { return p[0] + ":" + p[1] })
}

func join[T any](all []T, separator string, text func(T) string) string {
	var texts []string
	for _, item := range all {
		texts = append(texts, text(item))
	}
	return strings.Join(texts, separator)
}

// undoMove takes the lines of a move out of the parsed file, in case an operator has appended them. It reports whether the file had
// them. It also returns a key that has neither its value from before the move nor the one from after it, or "".
func undoMove(file *config.PropertiesFile, lines []line) (wasAppended bool, changedKey string) {
	isSame := func(a, b string) bool { return withoutSpaces(a) == withoutSpaces(b) }
	// Only the addresses prove a move. An operator may also have changed a protocol to the one that the move sets.
	wasAppended = slices.ContainsFunc(lines, func(l line) bool { return l.Key == listenersKey && isSame(l.Move, listenersIn(file)[listenersKey]) })
	for _, l := range lines {
		i := slices.IndexFunc(file.Entries, func(e properties.Entry) bool { return e.Key == l.Key })
		if i < 0 && !l.WasSet {
			continue
		}
		isKnown := i >= 0 && (isSame(cmp.Or(file.Entries[i].Value, l.Back), l.Back) || wasAppended && isSame(file.Entries[i].Value, l.Move))
		if !isKnown {
			changedKey = cmp.Or(changedKey, l.Key)
			continue
		}
		if l.WasSet {
			file.Entries[i].Value = l.Back
		} else {
			file.Entries = slices.Delete(file.Entries, i, i+1)
		}
	}
	return wasAppended, changedKey
}

func withoutSpaces(text string) string { return strings.Join(strings.Fields(text), "") }

func moveText(lines []line) string {
	return join(lines, "", func(l line) string { return l.Key + "=" + escape(l.Move) + "\n" })
}

// escape returns a value as one line of printable ASCII.
func escape(text string) string {
	var escaped strings.Builder
	for _, unit := range utf16.Encode([]rune(text)) {
		switch {
		case unit == '\\':
			escaped.WriteString(`\\`)
		case unit == '\n':
			escaped.WriteString(`\n`)
		case unit < ' ' || unit > '~':
			fmt.Fprintf(&escaped, `\u%04x`, unit)
		default:
			escaped.WriteByte(byte(unit))
		}
	}
	return escaped.String()
}
