// Package timearg parses the times and durations in the flags of commands. It reads what people type, and what kcoord,
// Kafka's tools and date(1) print. It refuses input that has two meanings.
package timearg

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const (
	monthNames = `jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|sep(?:tember|t)?|oct(?:ober)?|nov(?:ember)?|dec(?:ember)?`
	weekday    = `(?:(?P<weekday>mon|tues?|wed(?:nes)?|thu(?:rs)?|fri|sat(?:ur)?|sun)(?:day)?,? )?`
	clock      = `(?P<hour>\d\d?)(?::(?P<minute>\d\d)(?::(?P<second>\d\d)(?:[.,](?P<fraction>\d+))?)?(?:` + half + `)?|` + half + `)`
	half       = ` ?(?P<half>[ap]m)\b`
	namedYear  = `(?P<year>19[7-9]\d|2\d{3})` // other numbers are more likely a time of day, as in "Sep 1 0930"
	thenClock  = `(?:(?:(?P<iso>T)|,? (?:at )?)` + clock + `)?`
	thenZone   = `(?P<gap> )?(?P<zone>[a-z+\[–—-].*?)?`
	namedDate  = `(?:(?P<month>` + monthNames + `) (?P<day>\d\d?)|(?P<day>\d\d?) (?P<month>` + monthNames + `)\b)`
)

// layouts are the forms of a date and a time of day.
var layouts = func() (compiled []*regexp.Regexp) {
	for _, layout := range []string{
		weekday + `(?P<year>\d{4})[-/](?P<month>\d\d?)[-/](?P<day>\d\d?)` + thenClock + thenZone,
		`(?P<year>\d{4})(?P<month>\d\d)(?P<day>\d\d)(?P<iso>T)(?P<hour>\d\d)(?P<minute>\d\d)(?:(?P<second>\d\d)(?:\.(?P<fraction>\d+))?)?` + thenZone,
		weekday + namedDate + thenClock + thenZone + ` ` + namedYear,
		weekday + namedDate + `(?:,? ` + namedYear + `)?` + thenClock + thenZone,
		`(?:(?P<relative>today|yesterday),? (?:at )?)?` + clock + thenZone,
	} {
		compiled = append(compiled, regexp.MustCompile(`(?i)^`+layout+`$`))
	}
	return compiled
}()

var (
	// epoch matches a Unix time in seconds (10 digits) or milliseconds (13 digits), which covers the years 2001 to 2286. A number
	// of another length is more likely a mistake than a time.
	epoch         = regexp.MustCompile(`^(?:@|CreateTime:|LogAppendTime:)?(\d{10})(?:(\d{3})|\.(\d+))?$`)
	bareNumber    = regexp.MustCompile(`^-?[\d.]+$`)
	dayOrMonth    = regexp.MustCompile(`^\d\d?[./-]\d\d?[./-]\d\d`)
	durationAgo   = regexp.MustCompile(`(?i)^(?:now ?- ?(.*)|(.*?)(?: ago)?)$`)
	errNoTime     = errors.New("is not a time: use the form 2026-09-01T12:00:00Z, 09:30 or '2 hours ago'")
	errNoSuchTime = errors.New("is not in the calendar: check the month, the day and the time of day")

	negativeOffset = regexp.MustCompile(`^-\d\d?(:?\d\d)?$`)
	westernOffset  = regexp.MustCompile(`^-((0?\d|1[0-2])(:?00)?|0?[239]:?30)$`) // the negative UTC offsets that real zones have
	rangeEnd       = regexp.MustCompile(`(?i)^((to|until|-) |[–—] ?|-\d\d?:\d\d:)\d|^-\d[\d:]* ?[ap]m`)
)

// Parse parses a time, or a duration before now. A time without a zone is in UTC, as for kafka-consumer-groups. A time without a
// date is today's, and a date without a year is within the past twelve months. The zone "local" is that of the argument now.
func Parse(value string, now time.Time) (time.Time, error) {
	at, err := parse(normalize(value), now)
	if err != nil {
		return time.Time{}, fmt.Errorf("%q %w", value, err)
	}
	return at, nil
}

// normalize removes the spaces, quotes and brackets around a value that was copied from JSON, a log or a page.
func normalize(value string) string {
	text := strings.Trim(strings.Join(strings.Fields(value), " "), `"'`)
	if strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") {
		text = text[1 : len(text)-1]
	}
	return text
}

func parse(text string, now time.Time) (time.Time, error) {
	if strings.EqualFold(text, "now") {
		return now, nil
	}
	if m := epoch.FindStringSubmatch(text); m != nil {
		seconds, err := strconv.ParseInt(m[1], 10, 64)
		return time.Unix(seconds, int64(nanoseconds(m[2]+m[3]))), err
	}
	m := durationAgo.FindStringSubmatch(text)
	if d, err := ParseDuration(m[1] + m[2]); err == nil {
		return now.Add(-d), nil
	}
	for _, layout := range layouts {
		if m := layout.FindStringSubmatch(text); m != nil {
			parts := map[string]string{}
			for i, name := range layout.SubexpNames() {
				parts[name] = cmp.Or(m[i], parts[name])
			}
			return assemble(parts, now)
		}
	}
	switch {
	case dayOrMonth.MatchString(text):
		return time.Time{}, errors.New("is ambiguous, because the order of day and month differs by country: use the form 2026-09-01")
	case bareNumber.MatchString(text):
		return time.Time{}, errors.New("is ambiguous: add a unit as in 90m, or use milliseconds since 1970, which have 13 digits")
	case strings.EqualFold(text, "today"), strings.EqualFold(text, "yesterday"):
		return time.Time{}, fmt.Errorf("is ambiguous: add the time of day, as in '%s 09:30'", text)
	}
	return time.Time{}, errNoTime
}

// assemble returns the time that the named groups of a layout describe.
func assemble(parts map[string]string, now time.Time) (time.Time, error) {
	if mayBeRange(parts) {
		return time.Time{}, errors.New("may be a range: give one time, and write a zone in the form UTC-05:00")
	}
	z, err := parseZone(parts["zone"], now.Location())
	if err != nil {
		return time.Time{}, err
	}
	hour, minute, second := number(parts["hour"]), number(parts["minute"]), number(parts["second"])
	if hour > 23 || minute > 59 || second > 59 || parts["half"] != "" && (hour == 0 || hour > 12) {
		return time.Time{}, errNoSuchTime
	}
	switch strings.ToLower(parts["half"]) {
	case "am":
		hour %= 12
	case "pm":
		hour = hour%12 + 12
	}
	date, ok := dateOf(parts, now.In(z.Location))
	if !ok {
		return time.Time{}, errNoSuchTime
	}
	if named := parts["weekday"]; named != "" && !strings.EqualFold(named[:3], date.Weekday().String()[:3]) {
		return time.Time{}, fmt.Errorf("has the wrong day of the week, because %s is a %s: correct one of them", date.Format(time.DateOnly), date.Weekday())
	}
	return z.instant(time.Date(date.Year(), date.Month(), date.Day(), hour, minute, second, nanoseconds(parts["fraction"]), time.UTC))
}

// mayBeRange reports whether the text after a time is more likely the end of a range, as in "Sep 1-3", than a time zone.
func mayBeRange(parts map[string]string) bool {
	zone, isAttached := parts["zone"], parts["gap"] == ""
	switch {
	case !negativeOffset.MatchString(zone):
		return rangeEnd.MatchString(zone)
	case parts["hour"] == "": // "Sep 1-3" is a range. "Sep 1-03:00" is not: it means 03:00 UTC, whether its end is a zone or a time of day
		return !strings.Contains(zone, ":")
	case parts["second"] != "" && parts["day"] != "": // in a time with a date and seconds, as programs print it, the negative number is a UTC offset
		return false
	}
	return !westernOffset.MatchString(zone) || isAttached && parts["iso"] == "" && parts["second"] == ""
}

// dateOf returns the date that the parsed parts of a time describe. It also reports whether the calendar has that date.
func dateOf(parts map[string]string, now time.Time) (time.Time, bool) {
	today := time.Date(now.Year(), now.Month(), now.Day(), 0, 0, 0, 0, time.UTC)
	if strings.EqualFold(parts["relative"], "yesterday") {
		return today.Add(-day), true
	} else if parts["day"] == "" {
		return today, true
	}
	month := time.Month(number(parts["month"]))
	if named, err := time.Parse("Jan", parts["month"][:min(3, len(parts["month"]))]); err == nil {
		month = named.Month()
	}
	in := func(year int) time.Time { return time.Date(year, month, number(parts["day"]), 0, 0, 0, 0, time.UTC) }
	date := in(number(parts["year"]))
	if parts["year"] == "" {
		for year := now.Year() - 1; year <= now.Year()+1; year++ {
			if !in(year).After(today.Add(day)) { // allow tomorrow, because the time's zone may be a day ahead
				date = in(year)
			}
		}
	}
	return date, date.Month() == month && date.Day() == number(parts["day"])
}

// number returns the value of a few digits, or 0 for other text.
func number(digits string) int {
	n, _ := strconv.Atoi(digits)
	return n
}

// nanoseconds returns the value of the digits after a decimal point.
func nanoseconds(fraction string) int { return number((fraction + "000000000")[:9]) }
