package config

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// limit describes a setting that restricts clients, or decides when their data is deleted.
type limit struct {
	// exceeds reports whether the first value allows something that the second one does not.
	exceeds func(a, b string) bool
	// direction says which values are more generous: "higher" or "lower". It is empty unless kcoord adopts a broker's more
	// generous value for this setting.
	direction string
	// unknown is the value that kcoord uses until a broker has answered. It is empty if the default cannot harm a client
	// meanwhile.
	unknown string
	// whileUnknown tells the user what happens while kcoord uses limit.unknown, such as "No offset expires". It is set only for
	// retention times. For a retention time, kcoord uses limit.unknown until every broker has reported its value.
	whileUnknown string
}

func higher(unknown string) limit {
	return limit{direction: "higher", unknown: unknown, exceeds: func(a, b string) bool { return numberOrZero(a) > numberOrZero(b) }}
}

func lower(unknown string) limit {
	return limit{direction: "lower", unknown: unknown, exceeds: func(a, b string) bool { return numberOrZero(a) < numberOrZero(b) }}
}

// highest is the largest value that a broker's setting of type int can have.
const highest = "2147483647"

func retention(whileUnknown string) limit {
	l := higher(highest)
	l.whileUnknown = whileUnknown
	return l
}

// higherOrNone returns the limit for a setting in which higher values are more generous, and a negative number means unlimited.
func higherOrNone() limit {
	size := func(value string) int64 {
		if n := numberOrZero(value); n >= 0 {
			return n
		}
		return math.MaxInt64
	}
	return limit{direction: "higher", exceeds: func(a, b string) bool { return size(a) > size(b) }}
}

// allowing returns the limit for a setting that enables features, such as assignors. The function things lists the features that
// a value enables. The default of such a setting enables everything that kcoord supports.
func allowing(things func(value string) []string) limit {
	return limit{exceeds: func(a, b string) bool {
		return slices.ContainsFunc(things(a), func(thing string) bool { return !slices.Contains(things(b), thing) })
	}}
}

// only returns a function that splits a comma-separated list, and keeps only the items that equal word.
func only(word string) func(list string) []string {
	return func(list string) []string {
		return slices.DeleteFunc(split(strings.ToLower(list), ","), func(item string) bool { return item != word })
	}
}

func migrations(policy string) []string {
	both := []string{"upgrade", "downgrade"}
	return map[string][]string{"bidirectional": both, "upgrade": both[:1], "downgrade": both[1:]}[strings.ToLower(policy)]
}

func allAssignors(list string) []string {
	names := split(list, ",")
	for i, name := range names {
		names[i] = cmp.Or(assignorNames[name], name)
	}
	return names
}

func numberOrZero(value string) int64 {
	n, _ := number(value)
	return n
}

// Brokers contains what kcoord knows about the settings of the brokers. The zero value changes no setting.
type Brokers struct {
	Values    map[int32]map[string]string // by node id and key
	IsPending bool                        // a live broker has not answered yet
	IsRefused bool                        // a broker does not show its settings to kcoord's account

	OffsetsBatchBytes int // max.message.bytes of __consumer_offsets; 0: unknown
}

// BatchBytesKey is the setting of a broker that gives its topics their default for max.message.bytes.
const BatchBytesKey = "message.max.bytes"

// groupBatchBytes returns the brokers' size limit for a batch in __consumer_offsets, or 0 if they do not show it. Until the first
// broker has answered, it returns math.MaxInt32.
func (b Brokers) groupBatchBytes() (most int) {
	if b.IsPending && len(b.Values) == 0 {
		most = math.MaxInt32
	}
	for _, values := range b.Values {
		most = max(most, int(numberOrZero(values[BatchBytesKey])))
	}
	return cmp.Or(b.OffsetsBatchBytes, most)
}

// lowestMaxIdle returns the lowest connections.max.idle.ms of all brokers, or 0 if one of them does not show the setting. It caps
// the result at Kafka's default of ten minutes: even if the brokers keep idle connections for longer, a firewall may close them.
func (b Brokers) lowestMaxIdle() time.Duration {
	if b.IsPending || b.IsRefused || len(b.Values) == 0 {
		return 0
	}
	lowest := int64(600_000)
	for _, values := range b.Values {
		if ms := numberOrZero(values["connections.max.idle.ms"]); ms >= 0 {
			lowest = min(lowest, ms)
		}
	}
	return time.Duration(lowest) * time.Millisecond
}

// SharedKeys returns the keys that mean the same to kcoord and to a broker.
func SharedKeys() (names []string) {
	for i := range table {
		k := &table[i]
		if (k.Kafka || k.limit.exceeds != nil) && !slices.Contains(notShared, k.Name) {
			names = append(names, k.Name)
		}
	}
	return names
}

// Follow returns a copy of c in which each limit that is not set takes the brokers' value, if that is more generous. It replaces
// the values that an earlier call has taken.
func (c Config) Follow(b Brokers) Config {
	c.Group.MaxBatchBytes, c.BrokerMaxIdle = b.groupBatchBytes(), b.lowestMaxIdle()
	for i := range table {
		if k := &table[i]; k.limit.direction != "" {
			_ = k.parse(&c, k.canonical(c.following(k, b).Value)) // all values were checked
		}
	}
	return c
}

// canFollow reports whether a broker can have a more generous value than the default.
func (k *Key) canFollow() bool {
	return k.limit.direction != "" && (k.limit.exceeds(highest, k.Default) || k.limit.exceeds("0", k.Default))
}

// following returns the setting that is in effect for a key, which may be a broker's value: see Follow.
func (c Config) following(k *Key, b Brokers) Setting {
	s := c.setting(k.Name)
	if _, isSet := c.settings[k.Name]; isSet || k.limit.direction == "" {
		return s
	}
	if c.IsUnknownRetention(k.Name, b) || b.IsPending && k.limit.unknown != "" && len(b.Values) == 0 {
		return Setting{Key: k.Name, Value: k.limit.unknown, Source: "until all brokers have shown their values"}
	}
	for _, node := range slices.Sorted(maps.Keys(b.Values)) {
		if value, has := b.Values[node][k.Name]; has && k.parse(&Config{}, value) == nil && k.limit.exceeds(value, s.Value) {
			s.Value, s.Source = value, fmt.Sprintf("from broker %d", node)
		}
	}
	for _, pair := range ascending {
		if pair[0] != k.Name || s.Source == "" {
			continue
		}
		if most := c.following(byName[pair[1]], b); mustNumber(s) > mustNumber(most) {
			s.Value, s.Source = most.Value, "because of "+most.Key
		}
	}
	return s
}

// IsUnknownRetention reports whether a key is a retention time that is not set in kcoord, and whose value at some broker is
// unknown. kcoord then assumes the longest time that a broker can have.
func (c Config) IsUnknownRetention(name string, b Brokers) bool {
	k := byName[name]
	if _, isSet := c.settings[name]; isSet || k.limit.whileUnknown == "" {
		return false
	}
	for _, values := range b.Values {
		if k.parse(&Config{}, values[name]) != nil {
			return true
		}
	}
	return b.IsPending || b.IsRefused
}

// HiddenRetention describes the retention times that stay unknown although the brokers have answered.
func (c Config) HiddenRetention(b Brokers) (all []Difference) {
	remedy := "set it in kcoord"
	if b.IsRefused {
		remedy = "grant kcoord's account DescribeConfigs on the cluster, or " + remedy
	}
	b.IsPending = false
	for _, name := range SharedKeys() {
		if c.IsUnknownRetention(name, b) {
			text := fmt.Sprintf("%s, because a broker does not show its %s: %s", byName[name].limit.whileUnknown, name, remedy)
			all = append(all, Difference{Key: name, Text: text, IsHidden: true})
		}
	}
	return all
}

// Difference describes a key whose value is not the same at all brokers and in kcoord's own settings.
type Difference struct {
	Key        string
	Text       string // names the value in effect, its source, and the values of the brokers; it has no final period
	IsStricter bool   // a broker allows something that kcoord does not
	IsHidden   bool   // a broker does not show its value, so Text gives no values, but the consequence and a remedy
}

// Differences compares kcoord's settings with those of the brokers. For each setting, it skips the brokers that lack it.
func (c Config) Differences(b Brokers) (all []Difference) {
	for _, name := range SharedKeys() {
		k := byName[name]
		own, used := c.setting(name), c.following(k, b)
		if k.Unsupported {
			own = Setting{Value: k.Default}
			used = own
		}
		d, differs, nodesOf := Difference{Key: name}, false, map[string][]string{}
		for _, node := range slices.Sorted(maps.Keys(b.Values)) {
			value, has := b.Values[node][name]
			if !has {
				continue
			}
			nodesOf[value] = append(nodesOf[value], strconv.Itoa(int(node)))
			isStricter := k.limit.exceeds != nil && k.limit.exceeds(value, used.Value)
			d.IsStricter, differs = d.IsStricter || isStricter, differs || isStricter || !k.isSame(value, own.Value)
		}
		if differs {
			d.Text = fmt.Sprintf("kcoord uses %s=%s (%s); %s", name, k.canonical(used.Value), cmp.Or(used.Source, "its default"), describeValues(nodesOf))
			if d.IsStricter {
				d.Text += ". So kcoord is stricter: " + k.remedy(own, used)
			}
			all = append(all, d)
		}
	}
	return all
}

// isSame reports whether two values have the same effect.
func (k *Key) isSame(a, b string) bool {
	a, b = k.canonical(a), k.canonical(b)
	var x, y Config
	return a == b || !k.Unsupported && k.parse(&x, a) == nil && k.parse(&y, b) == nil && reflect.DeepEqual(x, y) //nolint:govet // parse sets no field with an error
}

// remedy says what to do about a setting that is stricter than a broker's.
func (k *Key) remedy(own, used Setting) string {
	switch {
	case own.Source != "" && k.limit.direction != "":
		return "remove kcoord's setting to follow the brokers"
	case own.Source != "" || used.Source != "":
		return "change that setting, unless you want this"
	}
	return "it does not support the broker's value, so leave the clients that need it with the broker"
}

func describeValues(nodesOf map[string][]string) string {
	var parts []string
	for _, value := range slices.Sorted(maps.Keys(nodesOf)) {
		format := "broker %s has %s"
		if len(nodesOf[value]) > 1 {
			format = "brokers %s have %s"
		}
		parts = append(parts, fmt.Sprintf(format, strings.Join(nodesOf[value], ", "), cmp.Or(value, "an empty value")))
	}
	return strings.Join(parts, "; ")
}
