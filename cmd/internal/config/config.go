package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

// Config contains all settings of kcoord.
type Config struct {
	Listen    string // address for Kafka clients
	Advertise string // address that clients get for kcoord; if empty, it is Listen
	Admin     string // address of the gRPC admin API; "" if off
	HTTP      string // address for metrics and health checks; "" if off
	HasPage   bool   // the HTTP port also serves kcoord's web page
	Data      string // data folder; "" if not set
	ClusterID string // id of the Kafka cluster that kcoord may serve; if empty, the first cluster served from this data folder
	Upstream  string // address of the broker, or a comma-separated list for a gateway
	Upstreams []string

	GatewayListen    Ports // a port for each broker of the cluster; empty for a sidecar
	GatewayAdvertise Ports // addresses that clients get for the brokers; by default those of GatewayListen

	TakesPort  bool   // the sidecar takes over the broker's client ports, and holds each only while the broker listens at its upstream address
	BrokerUser string // the name or number of the user that a sidecar's broker runs as; "" if not set

	// Listeners is empty only if WatchesOnly is set. The fields Listen, Advertise and the gateway's ports above describe the
	// first listener.
	Listeners []Listener
	Account   Upstream // the keys upstream.* without a listener's prefix

	Authorize             bool          // the broker is asked for the rights of clients
	AllowFor, DenyFor     time.Duration // how long the broker's answers about rights are cached
	AuthenticationTimeout time.Duration
	MaxSASLBytes          int // the largest request before a client has logged in

	AdminSSL    ssl.Settings
	AdminTokens string // path of the file with the admin API's tokens, or ""

	Quorum Quorum

	LogLevel  string
	LogFormat string

	GroupLag      string // the labels of the metrics for the lag of groups: "topics", "partitions" or "off"
	HasLagSeconds bool
	LagRules      lag.Rules

	ShutdownTimeout time.Duration // how long kcoord waits for requests in flight when it shuts down
	TopicsRefresh   time.Duration // interval for reading the broker's topics
	TopicsMaxAge    time.Duration // how long the known topics are used while the broker does not respond

	NodeID               int // the broker's node id; -1 if not set
	Shards               int // partitions of __consumer_offsets
	IdleMemory           int // bytes for idle groups and transactional ids; 0 means a quarter of the memory that the process may use
	MaxRequestBytes      int
	MaxIdle              time.Duration // negative: no limit
	BrokerMaxIdle        time.Duration // the lowest connections.max.idle.ms of the brokers, set by Follow; 0: unknown
	MaxConnections       int
	MaxConnectionsPerIP  int
	MaxConnectionsOfHost map[string]int // exceptions from MaxConnectionsPerIP, by name or address

	LegacyClients   string            // the policy for request versions that Kafka 4 removed: "allow", "warn" or "deny"
	LegacyClientIDs map[string]string // exceptions from LegacyClients, by client id

	NumPartitions    int  // partitions of new topics in the embedded broker
	AutoCreateTopics bool // the embedded broker creates topics when clients use them

	BrokerGroups, BrokerTxns *regexp.Regexp // match the new groups and transactional ids that are left to the broker
	WatchesBroker            bool
	WatchesOnly              bool // see Sources
	Mirror                   Mirror
	History                  History

	Group group.Config
	// MinConsumerSettings and MaxConsumerSettings limit the values that kafka-configs may set for a single group.
	MinConsumerSettings, MaxConsumerSettings group.ConsumerSettings
	OnlyClassicGroups                        bool // group.coordinator.rebalance.protocols lacks the protocol consumer

	TxnShards int // partitions of __transaction_state
	Txn       txn.Config

	// Ignored lists keys in the properties file that only concern the broker or its plugins.
	Ignored []string
	// propertiesFile is the path of the properties file, or "". Only Load sets it.
	propertiesFile string
	// providers have resolved the placeholders of that file.
	providers *providers
	// moveFile is where kcoord init puts the lines that the broker gets after those of propertiesFile. The file may not exist.
	moveFile string
	// Unsupported lists keys that were set but that kcoord does not use yet.
	Unsupported []string
	// Warnings describes valid settings that may not have the intended effect.
	Warnings []string

	// These fields are the inputs from which Listeners and Authorize are computed.
	listeners, advertised []namedAddress
	protocolOf            map[string]Protocol
	ssl                   ssl.Settings
	authorization         string

	settings map[string]Setting // the setting with the highest precedence for each key
}

// Setting is a value for a key, with its source.
type Setting struct {
	Key, Value string
	Source     string // for messages: "in FILE line 3", "in the environment as KCOORD_LISTEN" or "as --listen"; "" for a default
	properties bool   // the setting is from a properties file, which may contain the broker's settings
	isFromFile bool
	clientKey  string // the key as a client's file spells it; "" for other sources
	precedence int    // the rank of the source; a higher one wins, and a default has 0

	written    string // the value with its placeholders, if a config provider has replaced one; errors show only this
	unresolved string // why a placeholder was not replaced
	err        error  // why the value is unknown; it matters only if kcoord uses the setting
}

// Sources are all places from which Load reads settings.
type Sources struct {
	Flags      []Setting // settings in the order of the command line; a later one overrides an earlier one
	Env        []string  // the environment, in the format of os.Environ
	YAML       string    // path of a YAML file, or ""
	Properties string    // path of a properties file, or ""
	Defaults   []Setting // settings that replace the defaults of some keys; their Source is ""
	// CommandConfig is the path of a Kafka client's properties file, or "". The file configures kcoord's account at the brokers.
	// Flags override all of its values. The other sources override only its broker addresses and the values that it sets under
	// librdkafka's names.
	CommandConfig string
	// WatchesOnly means that kcoord has no clients. The settings of their listeners then have no effect.
	WatchesOnly bool
	// MustStart makes Load accept two mistakes in files with a warning. It reads a value that is not UTF-8 as Latin-1, and it
	// accepts an unquoted YAML value that begins with *. Refusing them would keep a sidecar from starting, and so keep its broker
	// down.
	MustStart bool
	// MayLackProperties ignores a properties file that cannot be read. An operator may read kcoord's file, but not the broker's.
	MayLackProperties bool
}

// Load reads all settings and checks them.
func Load(sources Sources) (Config, error) {
	c, refusal := sources.load(textReader{})
	if !sources.MustStart || !errors.Is(refusal, errNotUTF8) && !errors.Is(refusal, errBareStar) {
		return c, refusal
	}
	c, err := sources.load(textReader{isLenient: true})
	c.Warnings = append(c.Warnings, fmt.Sprintf("%v; until you do, kcoord may misread the value, and refuses to reload its settings", refusal))
	return c, err
}

func (sources Sources) load(files textReader) (Config, error) {
	all, client, properties, err := sources.settings(files)
	if err != nil {
		return Config{}, err
	}
	var rest otherKeys
	if all, err = rest.remove(all); err != nil {
		return Config{}, err
	}
	settings := map[string]Setting{}
	var unsupported []string
	for _, s := range all {
		k, name := findKey(s.Key)
		if k.Unsupported {
			unsupported = append(unsupported, name)
		}
		if s.err != nil || s.unresolved != "" { // not an error yet, because another source may override this setting
			if k.WasUnsupported {
				rest.warnings = append(rest.warnings, fmt.Sprintf("ignoring %s %s, because its placeholder has no value", s.Key, s.Source))
			} else if !k.Unsupported {
				settings[name] = s
			}
			continue
		}
		// Check the value here, so that a mistake is reported even if another source overrides the setting.
		if err := k.apply(&Config{}, s); err != nil {
			return Config{}, err
		}
		if k.Literal {
			s.Value = k.withoutUnit(strings.TrimSpace(s.Value))
		}
		settings[name] = s
	}
	c, err := newConfig(settings, sources.WatchesOnly)
	if err != nil {
		return Config{}, err
	}
	if sources.WatchesOnly {
		client.spellKeys(&c.Account, settings)
		client.warnOfOtherServers(settings[accountPrefix+serversKey])
	}
	if settings[accountPrefix+protocolKey].clientKey != "" {
		if err := checkClientLogin(c.Account, client.name); err != nil { // checked only now, because other sources may supply keys that the file lacks
			return Config{}, client.explainError(err)
		}
	}
	c.propertiesFile, c.providers, c.moveFile = properties.Name, &properties.providers, filepath.Join(filepath.Dir(sources.YAML), MoveFile)
	c.Ignored, c.Unsupported = slices.Sorted(slices.Values(rest.ignored)), slices.Compact(slices.Sorted(slices.Values(unsupported)))
	c.Warnings = slices.Concat(c.Warnings, rest.warnings, client.warnings, warnOfAdminVariable(all))
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		k, _ := findKey(key)
		c.Warnings = append(c.Warnings, settings[key].warnings(k)...)
	}
	c.warnOfIgnoredListeners()
	return c, nil
}

// newConfig returns a Config with the given settings, and with the defaults of all other keys.
func newConfig(settings map[string]Setting, watchesOnly bool) (Config, error) {
	c := Config{settings: settings, WatchesOnly: watchesOnly}
	for i := range table {
		k := &table[i]
		if err := k.apply(&c, effective(settings, k.Name)); err != nil {
			return Config{}, err
		}
	}
	c.setPrefixes()
	if watchesOnly {
		c.Authorize = c.needsAuthorization()
		return c, cmp.Or(c.checkPorts(), c.checkAdminSSL())
	}
	if err := cmp.Or(c.checkOrder(), c.resolveListeners()); err != nil {
		return Config{}, err
	}
	c.Authorize = c.needsAuthorization()
	c.checkConsumerGroups()
	if err := cmp.Or(c.checkConnections(), c.checkUpstreams()); err != nil {
		return Config{}, err
	}
	if err := c.resolveSidecar(); err != nil {
		return Config{}, err
	}
	return c, cmp.Or(c.checkPorts(), c.Quorum.check(), c.checkAdminSSL())
}

// settings returns the settings of all sources. Later ones override earlier ones.
func (sources Sources) settings(files textReader) (all []Setting, client clientFile, file PropertiesFile, _ error) {
	env := fromEnv(sources.Env)
	byEnv, env := take(env, "config")
	yaml, err := readFirst(files.readYAML, Setting{Key: "config", Value: sources.YAML, Source: "as --config"}, byEnv)
	if err != nil {
		return nil, client, file, err
	}
	byYAML, yaml := take(yaml, "properties")
	byEnv, env = take(env, "properties")
	referenced := map[string]bool{}
	for _, s := range yaml {
		for _, key := range referencedKeys(s) {
			referenced[key] = true
		}
	}
	read := func(name string) ([]Setting, error) {
		file.Name = name
		f, err := files.openProperties(name, sources.Env)
		if err != nil {
			return nil, err
		}
		file = *f
		return file.settings(func(key string) bool { return IsReadFromProperties(key) || referenced[key] }), nil
	}
	properties, err := readFirst(read, Setting{Key: "properties", Value: sources.Properties, Source: "as --properties"}, byEnv, byYAML)
	if err != nil && !sources.MayLackProperties {
		return nil, client, file, err
	}
	followReferences(yaml, properties)
	properties = slices.DeleteFunc(properties, func(s Setting) bool { // a key that exists only for a reference may have any name
		return referenced[s.Key] && !IsReadFromProperties(s.Key) && !isBrokerKey(s.Key)
	})
	if sources.CommandConfig != "" {
		client, err = readClientFile(sources.CommandConfig, accountKeysIn(slices.Concat(properties, yaml, env, sources.Flags)))
		if err != nil {
			return nil, client, file, err
		}
	} else if isClientFile(properties) {
		client.warnings = []string{misplacedClientFile(cmp.Or(sources.Properties, byEnv.Value, byYAML.Value), "--properties")}
	}
	defaults := sources.Defaults
	if sources.WatchesOnly { // refresh the topics less often, because no client waits for a new topic
		defaults = append([]Setting{{Key: "topics.refresh.interval.ms", Value: "5000"}}, defaults...)
	}
	for precedence, source := range [][]Setting{defaults, properties, yaml, env, client.used, sources.Flags} {
		for _, s := range source {
			s.precedence = precedence
			all = append(all, expandHome(s))
		}
	}
	return all, client, file, nil
}

// readFirst reads the first file that one of the settings names.
func readFirst(read func(file string) ([]Setting, error), files ...Setting) ([]Setting, error) {
	for _, s := range files {
		if s = expandHome(s); s.err != nil {
			return nil, s.err
		} else if s.Value != "" {
			return read(s.Value)
		}
	}
	return nil, nil
}

// take removes a setting from a list, and returns it and the rest of the list. It is used for settings that name
// another file.
func take(settings []Setting, key string) (taken Setting, rest []Setting) {
	for _, s := range settings {
		if s.Key == key {
			taken = s
		} else {
			rest = append(rest, s)
		}
	}
	return taken, rest
}

// checkOrder checks pairs of settings in which the first one must not be higher than the second one.
func (c *Config) checkOrder() error {
	for _, pair := range ascending {
		lo, hi := c.setting(pair[0]), c.setting(pair[1])
		l, h := mustNumber(lo), mustNumber(hi)
		switch {
		case l <= h:
		case lo.Key == "group.min.session.timeout.ms" && (lo.properties || hi.properties): // only warn, because a broker starts with these values too
			c.Warnings = append(c.Warnings, fmt.Sprintf("as in Kafka, no member can join a classic group, because %s is higher than %s", lo.Key, hi.Key))
		case lo.Source == "":
			return fmt.Errorf("config: %s = %d %s: must be at least %d, the value of %s", hi.Key, h, hi.Source, l, lo.Key)
		default:
			return fmt.Errorf("config: %s = %d %s: must be at most %d, the value of %s", lo.Key, l, lo.Source, h, hi.Key)
		}
	}
	return nil
}

// effective returns the setting of a key. If a key with a listener's prefix is not set, the same key without the prefix applies.
// If neither is set, effective returns the default, which has no source.
func effective(settings map[string]Setting, key string) Setting {
	if s, ok := settings[key]; ok {
		return s
	}
	k, _ := findKey(key)
	if s, ok := settings[k.Name]; ok {
		return s
	}
	return Setting{Key: key, Value: k.Default}
}

// mustNumber parses a number that was checked before.
func mustNumber(s Setting) int64 {
	n, err := number(s.Value)
	if err != nil {
		panic("config: " + s.Key + " is not a number")
	}
	return n
}

// Mirror contains the settings offsets.mirror.*.
type Mirror struct {
	Enabled  bool
	Interval time.Duration
	Rate     int // groups per second
}

// History contains the settings history.*. It converts to a coordinator.HistoryConfig.
type History struct {
	Enabled        bool
	Retention      time.Duration
	MaxBytes       int
	SampleInterval time.Duration // 0 means the default: a minute, or two seconds for kcoord dev
}
