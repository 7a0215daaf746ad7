package timearg

import (
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"
)

const day = 24 * time.Hour

var (
	isoDuration  = regexp.MustCompile(`(?i)^P(\d+W)?(\d+D)?(T(\d+H)?(\d+M)?(\d+(\.\d+)?S)?)?$`)
	durationTerm = regexp.MustCompile(`^(\d+\.?\d* ?|\.\d+ ?|(?i:an?) )(\pL+)(?:,? and |,? )?`)
)

// units has no months and years, because their lengths vary.
var units = func() map[string]time.Duration {
	units := map[string]time.Duration{}
	for names, length := range map[string]time.Duration{
		"ns": time.Nanosecond, "us µs μs": time.Microsecond, "ms millisecond milliseconds": time.Millisecond,
		"s sec secs second seconds": time.Second, "m min mins minute minutes": time.Minute, "h hr hrs hour hours": time.Hour,
		"d day days": day, "w week weeks": 7 * day,
	} {
		for name := range strings.FieldsSeq(names) {
			units[name] = length
		}
	}
	return units
}()

// ParseDuration parses a duration like 90m, 1d12h or "2 hours". It also accepts the format of Kafka's tools, like PT1H.
func ParseDuration(value string) (time.Duration, error) {
	text := normalize(value)
	if isoDuration.MatchString(text) {
		text = strings.NewReplacer("p", "", "t", "").Replace(strings.ToLower(text))
	}
	var total time.Duration
	for {
		length, rest, ok := cutTerm(text)
		if !ok || length > math.MaxInt64-total {
			return 0, fmt.Errorf("%q is not a duration: use the form 90m, 12h, 1d or PT1H", value)
		}
		total, text = total+length, rest
		if text == "" {
			return total, nil
		}
	}
}

// cutTerm parses the number and the unit with which a text begins.
func cutTerm(text string) (length time.Duration, rest string, ok bool) {
	m := durationTerm.FindStringSubmatch(text)
	if m == nil || m[2] == "M" { // refuse M, which means minutes in some tools and months in others
		return 0, "", false
	}
	number, unit := strings.TrimSpace(m[1]), units[strings.ToLower(m[2])]
	if number[0] > '9' { // the number is a word, as in "an hour"
		number = "1"
	}
	// time.ParseDuration is exact for fractions, but lacks some units.
	base, name := time.Nanosecond, "ns"
	if unit >= time.Second {
		base, name = time.Second, "s"
	} else if unit == time.Millisecond || unit == time.Microsecond {
		base, name = time.Microsecond, "us"
	}
	length, err := time.ParseDuration(number + name)
	if err != nil || unit == 0 || length > math.MaxInt64/(unit/base) {
		return 0, "", false
	}
	return length * (unit / base), text[len(m[0]):], true
}
