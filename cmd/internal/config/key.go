package config

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kcoord/kcoord/coordinator/txn"
)

// Key describes a setting.
type Key struct {
	Name           string
	Default        string
	Allowed        string // description of the allowed values, for errors and the documentation
	Doc            string
	Kafka          bool // Kafka has the same key with the same default
	Unsupported    bool // kcoord checks the value but does not use it yet
	WasUnsupported bool // an earlier release ignored the key, and started even if its placeholder had no value
	Reloads        bool // can change while kcoord runs
	Literal        bool // the value is a number, or true or false
	Secret         bool // the value is never shown

	form    form
	choices []string // the allowed words, if there is a fixed set
	limit   limit    // says which of two values is more generous to clients; zero if the key is not a limit
	parse   func(*Config, string) error
}

// form is the shape of a key's value.
type form int

const (
	oneValue    form = iota
	onePattern       // a regular expression
	oneAddress       // HOST:PORT
	plainList        // a list whose entries have no hosts
	hostList         // a list in which each entry has a host
	addressList      // a list in which each entry has HOST:PORT; at most maxAddresses entries
)

func (f form) isList() bool   { return f == plainList || f == hostList || f == addressList }
func (f form) hasHosts() bool { return f == oneAddress || f == hostList || f == addressList }

// apply checks a setting and stores its value in c.
func (k *Key) apply(c *Config, s Setting) error {
	if s.err != nil {
		return s.err
	}
	if err := k.checkListSize(s.Value); err != nil {
		return fmt.Errorf("config: %s %s: %w", s.Key, s.Source, err)
	}
	trimmed := strings.TrimSpace(s.Value)
	plain := k.withoutUnit(trimmed)
	cause := k.parse(c, plain)
	if cause == nil {
		return nil
	}
	if errors.As(cause, &entryError{}) && s.written == "" && s.unresolved == "" { // an entryError quotes a part of the value, so show it only if no placeholder can have put a secret there
		return fmt.Errorf("config: %s %s: %w", s.Key, s.Source, cause)
	}
	value := k.shown(cmp.Or(s.written, s.Value))
	if len(value) > maxShownBytes {
		value = value[:maxShownBytes] + "…"
	}
	value = strconv.Quote(value)
	if plain != trimmed && s.written == "" {
		value += " (" + plain + ")"
	}
	err := fmt.Errorf("config: %s = %s %s: must be %s", s.Key, value, s.Source, k.Allowed)
	if s.unresolved != "" {
		return fmt.Errorf("%w; the placeholder has no value, because %s", err, s.unresolved)
	}
	if errors.Is(cause, errSpaces) {
		return fmt.Errorf("%w; %w", err, cause)
	}
	return err
}

// canonical returns a valid value in its plain form, such as 20 for 020. A YAML reader would take 020 for the octal number 16.
func (k *Key) canonical(value string) string {
	value = strings.TrimSpace(value)
	if !k.Literal {
		return value
	}
	if n, err := number(value); err == nil {
		return strconv.FormatInt(n, 10)
	}
	return strings.ToLower(value)
}

// errValue is returned for values that are not allowed. Users do not see it, because the method Key.apply replaces it
// with an error that lists the allowed values.
var errValue = errors.New("config: not allowed")

const minInt32, maxInt32 = math.MinInt32, math.MaxInt32

// forever is the upper limit for durations. Kafka's users write huge values to mean "never", and forever replaces them. It is
// small enough that the sum of two durations cannot overflow.
const forever = 100 * 365 * 24 * time.Hour

func number(s string) (int64, error) { return strconv.ParseInt(strings.TrimSpace(s), 10, 64) }

func allowed(lo, hi int64, unit string) string {
	text := "a whole number"
	if unit != "" {
		text += " of " + unit
	}
	if lo == minInt32 {
		return fmt.Sprintf("%s up to %d", text, hi)
	}
	if hi == math.MaxInt64 {
		return fmt.Sprintf("%s, %d or more", text, lo)
	}
	return fmt.Sprintf("%s from %d to %d", text, lo, hi)
}

// parseRange returns a parser for numbers from lo to hi. The parser passes the number to the function store, which may
// be nil.
func parseRange(lo, hi int64, store func(*Config, int64)) func(*Config, string) error {
	return func(c *Config, s string) error {
		n, err := number(s)
		if err != nil || n < lo || n > hi {
			return errValue
		}
		if store != nil {
			store(c, n)
		}
		return nil
	}
}

// integer returns a key for a whole number. The parameter field is a function that returns the place of the value in a
// Config. For an unsupported key, field is nil. The functions below have the same parameter.
func integer[T int | int16](name string, def, lo, hi int64, field func(*Config) *T, doc string) Key {
	var store func(*Config, int64)
	if field != nil {
		store = func(c *Config, n int64) { *field(c) = T(n) }
	}
	return Key{
		Name: name, Default: strconv.FormatInt(def, 10), Allowed: allowed(lo, hi, ""), Doc: doc, Literal: true,
		Unsupported: field == nil, parse: parseRange(lo, hi, store),
	}
}

type timeUnit struct {
	one  time.Duration
	name string
}

// unitOf returns the unit of a duration key, which is the suffix of the key's name (.ms or .minutes). For other keys it returns
// the zero value.
func unitOf(name string) timeUnit {
	switch {
	case strings.HasSuffix(name, ".ms"):
		return timeUnit{time.Millisecond, "milliseconds"}
	case strings.HasSuffix(name, ".minutes"):
		return timeUnit{time.Minute, "minutes"}
	}
	return timeUnit{}
}

// duration returns a key for a duration. The key's name must end with the unit.
func duration(name string, def, lo, hi int64, field func(*Config) *time.Duration, doc string) Key {
	unit := unitOf(name)
	allow := allowed(lo, hi, unit.name)
	longest := int64(forever / unit.one)
	var store func(*Config, int64)
	if field != nil {
		store = func(c *Config, n int64) { *field(c) = time.Duration(max(-longest, min(n, longest))) * unit.one }
	}
	return Key{
		Name: name, Default: strconv.FormatInt(def, 10), Allowed: allow, Doc: doc, Literal: true,
		Unsupported: field == nil, parse: parseRange(lo, hi, store),
	}
}

// boolean returns a key for true or false, in upper or lower case like in Kafka.
func boolean(name string, def bool, field func(*Config) *bool, doc string) Key {
	return Key{
		Name: name, Default: strconv.FormatBool(def), Allowed: "true or false", Doc: doc, Literal: true, Unsupported: field == nil,
		parse: func(c *Config, s string) error {
			s = strings.ToLower(s)
			if s != "true" && s != "false" {
				return errValue
			}
			if field != nil {
				*field(c) = s == "true"
			}
			return nil
		},
	}
}

// choice returns a key with several allowed values. The first one is the default.
func choice[T ~string](name string, field func(*Config) *T, doc string, values ...T) Key {
	var words []string
	for _, v := range values {
		words = append(words, string(v))
	}
	return Key{
		Name: name, Default: words[0], Allowed: "one of " + strings.Join(words, ", "), choices: words, Doc: doc, Unsupported: field == nil,
		parse: func(c *Config, s string) error {
			i := slices.IndexFunc(words, func(w string) bool { return strings.EqualFold(w, s) })
			if i < 0 {
				return errValue
			}
			if field != nil {
				*field(c) = values[i]
			}
			return nil
		},
	}
}

// address returns a key for HOST:PORT. The key's value may be empty only if its default is empty.
func address(name, def string, field func(*Config) *string, doc string) Key {
	allowed := "HOST:PORT"
	if def == "" {
		allowed += " or empty"
	}
	return Key{
		Name: name, Default: def, Allowed: allowed, Doc: doc, form: oneAddress,
		parse: func(c *Config, s string) error {
			if s == "" && def == "" {
				*field(c) = ""
				return nil
			}
			_, port, err := net.SplitHostPort(s)
			if err != nil {
				return errValue
			}
			if n, err := strconv.Atoi(port); err != nil || n < 0 || n > 65535 {
				return errValue
			}
			*field(c) = s
			return nil
		},
	}
}

// text returns a key for any string. The parameter allowed describes the string.
func text(name, allowed string, field func(*Config) *string, doc string) Key {
	return Key{Name: name, Allowed: allowed, Doc: doc, parse: func(c *Config, s string) error {
		*field(c) = s
		return nil
	}}
}

// textList returns a key for a list that is stored as one string. The code that uses the value splits it.
func textList(name string, field func(*Config) *string, doc string) Key {
	k := text(name, "a comma-separated list, or empty", field, doc)
	k.form = plainList
	return k
}

// pattern returns a key for a regular expression that must match a whole name. An empty value leaves the field nil.
func pattern(name string, field func(*Config) **regexp.Regexp, doc string) Key {
	return Key{Name: name, Allowed: "a regular expression (RE2) such as .* or connect-.*, or empty", Doc: doc, form: onePattern, parse: func(c *Config, s string) error {
		var code int16
		if *field(c), code = txn.Pattern(&s); code != 0 {
			return errValue
		}
		return nil
	}}
}

// secret returns a key for a string that is never shown.
func secret(name, allowed string, field func(*Config) *string, doc string) Key {
	k := text(name, allowed, field, doc)
	k.Secret = true
	return k
}

// path returns a key for the path of a file. The key refuses PEM text as its value, because errors about the file would print
// that text.
func path(name string, field func(*Config) *string, doc string) Key {
	return Key{Name: name, Allowed: "a path or empty", Doc: doc, parse: func(c *Config, s string) error {
		if strings.Contains(s, "-----BEGIN") {
			return errValue
		}
		*field(c) = s
		return nil
	}}
}

// split returns the items of a list without the spaces around them. An empty string has no items.
func split(list, separator string) (items []string) {
	if list == "" {
		return nil
	}
	for item := range strings.SplitSeq(list, separator) {
		items = append(items, strings.TrimSpace(item))
	}
	return items
}
