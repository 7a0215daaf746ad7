package config

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/internal/cluster/brokersettings"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

// A sidecar that has taken its broker's port terminates the clients' TLS, and hides their addresses from the broker. So the
// broker's settings for TLS and for client addresses take effect only if kcoord applies them.
//
// The running broker decides, and its file supplies only what it hides. A value that an operator has written into kcoord's own
// settings overrides the broker's file and command line, but not kafka-configs.

const (
	clientAuthKey, keystoreKey, truststoreKey = "ssl.client.auth", "ssl.keystore.location", "ssl.truststore.location"
	perIPKey, overridesKey                    = "max.connections.per.ip", "max.connections.per.ip.overrides"
	listenersKey, advertisedKey, protocolsKey = "listeners", "advertised.listeners", "listener.security.protocol.map"
)

// OwnBroker is what a sidecar knows about the settings of its broker. Either part may be empty.
type OwnBroker struct {
	File    BrokersFile
	Running brokersettings.Running
}

func (b OwnBroker) get(key string) string {
	if value, ok := b.Running.Get(key); ok {
		return value
	}
	if general := prefixOfListener.ReplaceAllString(key, ""); general != key {
		if _, ok := b.Running.Get(general); ok { // a broker shows a listener's own key only if it is set
			return ""
		}
	}
	return strings.TrimSpace(b.File.Values[key])
}

// BrokerID returns the id that kcoord's settings or the broker's file give to the broker, or -1.
func (c Config) BrokerID(f BrokersFile) int32 {
	if id, err := strconv.ParseInt(strings.TrimSpace(f.Values["broker.id"]), 10, 32); err == nil && c.NodeID < 0 {
		return int32(id)
	}
	return int32(c.NodeID)
}

// entry returns a listener's part of a list such as "A:SSL,B:PLAINTEXT".
func entry(list, name string) string {
	for _, item := range split(list, ",") {
		if before, after, _ := strings.Cut(item, ":"); strings.EqualFold(strings.TrimSpace(before), name) {
			return strings.TrimPrefix(strings.TrimSpace(after), "//")
		}
	}
	return ""
}

func portOf(address string) string { return address[strings.LastIndexByte(address, ':')+1:] }

// nameOf returns the broker's name for the listener behind l. Settings that were written by hand may use another name.
func (b OwnBroker) nameOf(l Listener) string {
	if entry(b.get(listenersKey), l.Name) != "" {
		return l.Name
	}
	for _, item := range split(b.get(listenersKey), ",") {
		if port := portOf(item); port == portOf(l.Upstream.Servers[0]) || port == portOf(l.Listen) {
			name, _, _ := strings.Cut(item, ":")
			return strings.ToUpper(name)
		}
	}
	return l.Name
}

// Prefix returns the beginning of the broker's keys for the listener behind l.
func (b OwnBroker) Prefix(l Listener) string {
	return listenerPrefix + strings.ToLower(b.nameOf(l)) + "."
}

// TruststoreKey returns the key with which the move gives the broker a trust store that holds kcoord's issuer.
func (b OwnBroker) TruststoreKey(l Listener) string { return b.Prefix(l) + truststoreKey }

// RunningTLS returns the TLS settings that make l behave as the running broker's listener.
func (c Config) RunningTLS(l Listener, b OwnBroker) ssl.Settings {
	s := l.SSL
	for key, field := range map[string]*string{
		keystoreKey: &s.KeystoreLocation, "ssl.enabled.protocols": &s.EnabledProtocols, "ssl.cipher.suites": &s.CipherSuites,
	} {
		source := b.Prefix(l) + key
		if _, ok := b.Running.Get(source); !ok {
			source = key
		}
		own := c.setting(l.Prefix() + key)
		follows := reference.MatchString(own.written) || own.Source == "" && key != keystoreKey
		if value, ok := b.Running.Get(source); ok && (follows || b.Running.IsDynamic(source)) {
			*field = value
		}
	}
	// The listener's own trust store holds kcoord's issuer, which kcoord's port must not trust. So only the general one counts.
	if value, ok := b.Running.Get(truststoreKey); ok && c.setting(l.Prefix()+truststoreKey).written == Reference(truststoreKey) {
		s.TruststoreLocation = value
	}
	if b.seesCertificates(l) && reference.MatchString(c.setting(l.Prefix()+clientAuthKey).written) {
		s.ClientAuth = clientAuths[max(b.staticStrictness(l), b.strictness(l))]
	}
	return s
}

// clientAuths lists the values of ssl.client.auth by strictness.
var clientAuths = []string{ssl.ClientAuthNone, ssl.ClientAuthRequested, ssl.ClientAuthRequired}

func strictnessOf(clientAuth string) int {
	return max(0, slices.Index(clientAuths, strings.ToLower(clientAuth)))
}

// strictness returns the index in clientAuths of the broker's ssl.client.auth for the listener behind l.
func (b OwnBroker) strictness(l Listener) int {
	auth := b.get(b.Prefix(l) + clientAuthKey)
	if l.Protocol == SSL { // only an SSL listener falls back to the general key; a SASL_SSL listener does not (KIP-684)
		auth = cmp.Or(auth, b.get(clientAuthKey))
	}
	return strictnessOf(auth)
}

// staticStrictness is like strictness, but ignores kafka-configs. A broker shows a value from there at once, but may never apply
// it, so either value may be in effect.
func (b OwnBroker) staticStrictness(l Listener) int {
	b.Running = brokersettings.Running{Static: b.Running.Static}
	return b.strictness(l)
}

// seesCertificates reports whether the broker has shown its ssl.client.auth, and gets a certificate for each client of l that has
// one. Only then must both have the same value. Otherwise kcoord may be stricter, because it checks certificates on its own.
func (b OwnBroker) seesCertificates(l Listener) bool {
	_, isShown := b.Running.Get(clientAuthKey)
	return isShown && l.Upstream.Protocol.HasTLS() && l.Upstream.Issuer.HasKeystore()
}

// FollowLimits returns a copy of c with the running broker's limits for each address. It leaves out the broker's entries for
// loopback, because these are for all clients together.
func (c Config) FollowLimits(r brokersettings.Running) Config {
	if !c.TakesPort {
		return c
	}
	c.settings = maps.Clone(c.settings)
	for _, key := range []string{perIPKey, overridesKey} {
		value, ok := r.Get(key)
		own := c.setting(key)
		if !ok || own.Source != "" && !own.properties && !r.IsDynamic(key) {
			continue
		}
		if key == overridesKey {
			local := slices.DeleteFunc(split(own.Value, ","), func(e string) bool { return !c.isForLoopback(e) })
			value = strings.Join(append(slices.DeleteFunc(split(value, ","), c.isForLoopback), local...), ",")
		}
		if k := byName[key]; k.parse(&Config{}, cmp.Or(value, k.Default)) == nil && value != own.Value {
			c.settings[key] = Setting{Key: key, Value: cmp.Or(value, k.Default), Source: "from its broker"}
			_ = k.parse(&c, c.settings[key].Value) // it was checked above
		}
	}
	return c
}

// isForLoopback reports whether an entry of max.connections.per.ip.overrides is for the address from which kcoord connects.
func (c Config) isForLoopback(override string) bool {
	return slices.ContainsFunc(c.Listeners, func(l Listener) bool { return l.isUpstreamHost(override) })
}

func (l Listener) isUpstreamHost(override string) bool {
	host, _ := SplitOverride(override)
	loopback, _, _ := net.SplitHostPort(l.Upstream.Servers[0]) // it was checked before
	return host == loopback || host == "localhost"
}

// MoreOpenError means that kcoord's port would admit clients whom the broker refuses.
type MoreOpenError struct{ error }

// Compare returns the first difference that kcoord cannot follow between l and the broker's listener. hasMoved tells whether that
// listener is on loopback. Before that, Compare also reports the settings that would spoil the move.
func (b OwnBroker) Compare(l Listener, hasMoved bool) error {
	return cmp.Or(b.compareLogin(l), b.CompareTLS(l, hasMoved), b.compareAddresses(l, hasMoved), b.CompareLimits(l, hasMoved))
}

func (b OwnBroker) compareLogin(l Listener) error {
	name := b.nameOf(l)
	if p := Protocol(strings.ToUpper(entry(b.get(protocolsKey), name))); p.HasSASL() && !l.Protocol.HasSASL() {
		return MoreOpenError{fmt.Errorf("the broker's listener %s uses %s, but kcoord's asks for no login: give both the same protocol", name, p)}
	}
	return nil
}

// unfollowedKeys are the TLS settings whose dynamic values are hidden, or select Java code.
var unfollowedKeys = []string{"ssl.keystore.key", "ssl.keystore.certificate.chain", "ssl.engine.factory.class", "ssl.provider"}

// CompareTLS is the part of Compare that concerns the settings ssl.*.
func (b OwnBroker) CompareTLS(l Listener, hasMoved bool) error {
	if !l.Protocol.HasTLS() {
		return nil
	}
	if err := b.compareClientAuth(l); err != nil {
		return err
	}
	prefix := b.Prefix(l)
	for _, key := range unfollowedKeys {
		for _, key := range []string{prefix + key, key} {
			if b.Running.IsDynamic(key) {
				return fmt.Errorf("kcoord cannot follow %s from kafka-configs: do without that setting, and name a file in %s", key, prefix+keystoreKey)
			}
		}
	}
	if !l.SSL.ChecksClients() {
		return nil
	}
	return b.compareTrust(l, hasMoved)
}

func (b OwnBroker) compareClientAuth(l Listener) error {
	brokers, own := b.strictness(l), strictnessOf(l.SSL.ClientAuth)
	isMutual := b.seesCertificates(l) && l.SSL.HasTruststore()
	difference := fmt.Sprintf("the broker has %s=%s for listener %s, but kcoord has %s", clientAuthKey, clientAuths[brokers], b.nameOf(l), clientAuths[own])
	var err error
	switch {
	case isMutual && brokers != b.staticStrictness(l):
		err = fmt.Errorf("kcoord cannot tell whether the broker applies %s from kafka-configs to listener %s: "+
			"set it only in server.properties, and delete any value with kafka-configs", clientAuthKey, b.nameOf(l))
	case brokers == own, brokers < own && !isMutual:
		return nil
	case isMutual:
		err = fmt.Errorf("%s: correct that value in kcoord's settings, and restart kcoord", difference)
	default:
		err = fmt.Errorf("%s: remove that setting, or set up mutual TLS in kcoord and restart it", difference)
	}
	if brokers <= own || clientAuths[brokers] == ssl.ClientAuthRequested && l.Upstream.Protocol.HasTLS() { // in the second case, the broker sees all clients as anonymous
		return err
	}
	return MoreOpenError{err}
}

// compareTrust fails if a trust store from kafka-configs or --override replaces the one that holds kcoord's issuer.
func (b OwnBroker) compareTrust(l Listener, hasMoved bool) error {
	key := b.TruststoreKey(l)
	value, isSet := b.Running.Get(key)
	inFile := strings.TrimSpace(b.File.Values[key])
	var overrides bool
	switch {
	case b.Running.IsDynamic(b.Prefix(l) + "ssl.truststore.certificates"):
		key, overrides = b.Prefix(l)+"ssl.truststore.certificates", true
	case b.Running.IsDynamic(key) && hasMoved:
		overrides = value != cmp.Or(b.Running.Static[key], inFile, b.get(truststoreKey))
	case b.Running.IsDynamic(key):
		overrides = inFile == "" || value != inFile || value == l.SSL.TruststoreLocation
	case isSet && b.File.Values != nil:
		overrides = value != inFile && !strings.Contains(inFile, "${") && (hasMoved || value != l.SSL.TruststoreLocation)
	}
	if !overrides {
		return nil
	}
	return fmt.Errorf("%s from kafka-configs or --override replaces the trust store that holds kcoord's issuer, so the broker would refuse all clients: "+
		"do without that setting, and put the clients' authorities into %s", key, cmp.Or(l.SSL.TruststoreLocation, "ssl.truststore.certificates"))
}

// ListenerKeys are the broker's settings that decide where its listeners are, and which protocols they use.
var ListenerKeys = []string{listenersKey, advertisedKey, protocolsKey}

func (b OwnBroker) compareAddresses(l Listener, hasMoved bool) error {
	name, own := b.nameOf(l), cmp.Or(l.Advertise, l.Listen)
	running := map[string]string{}
	for _, key := range ListenerKeys {
		running[key], _ = b.Running.Get(key)
		if !hasMoved && key != advertisedKey && b.Running.IsDynamic(key) {
			return fmt.Errorf("the broker has %s from kafka-configs, so its move would cut off its clients: "+
				"put the value into server.properties, restart the broker, and delete it with kafka-configs", key)
		}
	}
	address := entry(cmp.Or(running[advertisedKey], running[listenersKey]), name)
	brackets := strings.NewReplacer("[", "", "]", "") // as in Kafka, IPv6 needs none
	isSame := strings.EqualFold(brackets.Replace(address), brackets.Replace(own)) || address == ":"+portOf(own)
	if address != "" && !isSame {
		return fmt.Errorf("the broker advertises %s for listener %s, but kcoord advertises %s: "+
			"set %s only in server.properties, not with --override or kafka-configs, and run kcoord init again", address, name, own, advertisedKey)
	}
	return nil
}

// enoughForAll is the lowest limit for loopback that is plausibly meant for all clients together.
const enoughForAll = 10_000

// IsLimitKey reports whether a key is one of the broker's limits for each address.
func IsLimitKey(key string) bool { return key == perIPKey || key == overridesKey }

// CompareLimits is the part of Compare that concerns the limits for each address. All clients of l reach the broker from
// loopback, so that address needs an exception.
func (b OwnBroker) CompareLimits(l Listener, hasMoved bool) error {
	if !hasMoved && b.File.Values[perIPKey]+b.File.Values[overridesKey] != "" && !b.Running.IsDynamic(overridesKey) {
		return nil // the move adds the exception
	}
	limit := numberOrZero(cmp.Or(b.get(perIPKey), highest))
	for _, override := range split(b.get(overridesKey), ",") {
		if l.isUpstreamHost(override) {
			limit = numberOrZero(portOf(override))
			if limit >= enoughForAll {
				return nil
			}
		}
	}
	if limit == maxInt32 {
		return nil
	}
	loopback, _, _ := net.SplitHostPort(l.Upstream.Servers[0])
	return fmt.Errorf("the broker would accept only %d connections from all clients together, because they come from %s: "+
		"add %[2]s:%d to %s, with kafka-configs or in server.properties", limit, loopback, maxInt32, overridesKey)
}
